package lease

import (
	"io"
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/prober"
)

var leading = prober.Member{State: prober.Healthy, Leads: true}

// electOther has the stream's member renew a lease, and then makes another member the leader.
func (f *fixture) electOther() *fakeMember {
	f.renew(0)
	f.first.answer(0)
	f.expectAnswers(0)
	leader := f.memberBesides(f.first.member)
	f.setHealth(leading, leader)
	return leader
}

func (f *fixture) memberBesides(avoided ...*fakeMember) *fakeMember {
	i := slices.IndexFunc(f.members, func(m *fakeMember) bool { return !slices.Contains(avoided, m) })
	return f.members[i]
}

// startReturn sends renewals, and returns the replacement that they must have opened at the leader.
func (f *fixture) startReturn(leader *fakeMember, leases ...int64) *fakeStream {
	f.Helper()
	before := len(f.opened())
	f.renew(leases...)
	if len(f.opened()) != before+1 || f.newest().member != leader {
		f.Fatalf("%d streams were opened, want one at the leader", len(f.opened())-before)
	}
	return f.newest()
}

func TestIdleStreamReturnsWithItsNextRenewal(t *testing.T) {
	withStream(t, officialClient, func(f *fixture) {
		leader := f.electOther()
		f.expectNoNewStreamFor(time.Minute)
		replacement := f.startReturn(leader, 1)
		f.expectSent(f.first, 0, 1)
		f.expectSent(replacement, 1)
		replacement.answer(1)
		f.expectOpen(replacement)
		f.expectAnswers(1)

		f.renew(2)
		replacement.answer(2)
		f.expectNoNewStreamFor(time.Minute)
	})
}

func TestPendingRenewalReturnsAsSoonAsTheLeaderIsKnown(t *testing.T) {
	withStream(t, officialClient, func(f *fixture) {
		f.renew(1, 2)
		f.first.answer(1)
		leader := f.memberBesides(f.first.member)
		f.setHealth(leading, leader)
		if f.newest().member != leader {
			f.Fatal("there is no replacement at the leader")
		}
		f.expectSent(f.newest(), 2)
	})
}

func TestFollowerServesUntilTheLeaderRespondsAndNoResponseComesTwice(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		replacement := f.startReturn(f.electOther(), 1, 2, 3)
		f.first.answer(1, 2)
		f.expectAnswers(1, 2)
		f.expectOpen(f.first, replacement)
		replacement.answer(1)
		f.expectOpen(replacement)
		f.renew(4)
		replacement.answer(2, 3, 4)
		f.expectAnswers(3, 4)
	})
}

func TestRefusedReturnCostsNoRenewalAndBacksOff(t *testing.T) {
	for _, openedBy := range []caller{officialClient, gateway} {
		withStream(t, openedBy, func(f *fixture) {
			leader := f.electOther()
			for _, seconds := range []time.Duration{1, 2, 4, 8, 16, 30, 30} {
				f.startReturn(leader, 1).fail(rpctypes.ErrGRPCInvalidAuthToken)
				f.first.answer(1)
				f.sleep(seconds*time.Second - time.Nanosecond)
				f.renew(2)
				f.expectOpen(f.first)
				f.first.answer(2)
				f.expectAnswers(1, 2)
				f.sleep(time.Nanosecond)
			}
		})
	}
}

func TestReturnToAnotherLeaderDoesNotWait(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		refuser := f.electOther()
		f.startReturn(refuser, 1).fail(rpctypes.ErrGRPCInvalidAuthToken)
		f.first.answer(1)
		next := f.memberBesides(f.first.member, refuser)
		f.setHealth(healthy, refuser)
		f.setHealth(leading, next)
		f.startReturn(next, 2)
	})
}

func TestPauseBetweenReturnsBeginsAgainAfterAMinute(t *testing.T) {
	var b returnBackoff
	leader, now := &inflight.Conn{}, time.Now()
	for range 10 {
		b.noteReturn(now, leader)
	}
	now = now.Add(time.Minute)
	b.noteReturn(now, leader)
	if !b.isDue(now.Add(time.Second), leader) {
		t.Errorf("the pause is %v, want 1 s", b.pause)
	}
}

func TestReturnIsDroppedIfTheLeadershipComesBack(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		leader := f.electOther()
		f.startReturn(leader, 1)
		f.setHealth(healthy, leader)
		f.setHealth(leading, f.first.member)
		f.first.answer(1)
		f.expectOpen(f.first)
	})
}

func TestUnansweredReturnGivesWayToAHedge(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		f.startReturn(f.electOther(), 1)
		for _, delay := range []time.Duration{500 * time.Millisecond, time.Second, 2 * time.Second} {
			hedge := f.expectNewStreamAfter(delay)
			f.renew(1) // A return is due again.
			f.expectOpen(f.first, hedge)
		}
	})
}

func TestStreamWithOneRenewalDoesNotReturn(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		f.setHealth(leading, f.memberBesides(f.first.member))
		f.renew(1)
		f.first.answer(1)
		f.expectNoNewStreamFor(time.Minute)
		f.expectOpen(f.first)
	})
}

func TestCompleteStreamDoesNotWaitForItsReturn(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		f.startReturn(f.electOther(), 1)
		if err := f.stream.CloseSend(); err != nil {
			f.Fatal(err)
		}
		f.first.answer(1)
		f.first.fail(io.EOF)
		f.expectAnswers(1)
		f.expectEnd(io.EOF)
	})
}
