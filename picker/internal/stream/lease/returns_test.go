package lease

import (
	"io"
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/prober"
)

// elect begins a new term.
func (f *fixture) elect(leader *fakeMember) {
	f.term++
	for _, m := range f.members {
		m.health = healthy
	}
	f.setHealth(prober.Member{State: prober.Healthy, Leads: true}, leader)
}

// electOther has the stream's member renew a lease, and then makes another member the leader.
func (f *fixture) electOther() *fakeMember {
	f.renewAtFirstMember()
	leader := f.memberBesides(f.first.member)
	f.elect(leader)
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
		f.elect(leader)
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

// The next renewal can be later than returnTimeout, so a stream at a fast follower might otherwise never return.
func TestReturnIsSentARenewalThatTheFollowerHasAnsweredMeanwhile(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		f.electOther()
		f.channel.openSlowly(time.Millisecond)
		f.renew(1)
		f.first.answer(1)
		leader := f.expectNewStreamAfter(time.Millisecond)
		f.expectSent(leader, 1)
		leader.answer(1)
		f.expectOpen(leader)
		f.expectAnswers(1)
	})
}

func TestRefusedReturnCostsNoRenewalAndBacksOff(t *testing.T) {
	for _, openedBy := range []caller{officialClient, gateway} {
		withStream(t, openedBy, func(f *fixture) {
			leader := f.electOther()
			for _, seconds := range []time.Duration{2, 4, 8, 16, 30, 30} {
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
		f.elect(next)
		f.startReturn(next, 2)
	})
}

func TestPauseBetweenReturnsBeginsAgainAfterAMinute(t *testing.T) {
	var p returnPolicy
	const term = 2
	now := time.Now()
	for range 10 {
		p.noteReturn(now, term)
	}
	now = now.Add(time.Minute)
	p.noteReturn(now, term)
	if !p.isDue(now.Add(2*time.Second), term, 0) {
		t.Errorf("the pause is %v, want 2 s", p.pause)
	}
}

// leaveLeader has the stream's member lead and respond, and then lose the stream to a hedge, which it returns.
func (f *fixture) leaveLeader() *fakeStream {
	f.elect(f.first.member)
	f.renew(0)
	f.first.answer(0)
	follower := f.startRace(0)
	follower.answer(0)
	f.expectAnswers(0, 0)
	return follower
}

func TestStreamThatHasLeftTheLeaderStaysAtAFollowerThatKeepsUp(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		follower := f.leaveLeader()
		for range 10 {
			f.renew(1)
			f.expectNoNewStreamFor(499 * time.Millisecond)
			follower.answer(1)
			f.expectAnswers(1)
			f.expectOpen(follower)
			f.sleep(10 * time.Second)
		}
		f.elect(f.first.member)
		f.startReturn(f.first.member, 1)
	})
}

func TestStreamThatHasLeftTheLeaderReturnsOnlyIfThatOvertakesASlowFollower(t *testing.T) {
	for _, overtakes := range []bool{true, false} {
		withStream(t, gateway, func(f *fixture) {
			follower := f.leaveLeader()
			f.renew(1, 2, 3, 4, 5, 6, 7, 8, 9)
			answerSlowly := func(leases ...int64) {
				for _, lease := range leases {
					f.sleep(400 * time.Millisecond)
					follower.answer(lease)
				}
			}
			answerSlowly(1, 2, 3)
			leader := f.newest()
			f.expectSent(leader, 3, 4, 5, 6, 7, 8, 9)
			leader.answer(3)
			f.expectOpen(follower, leader)
			if overtakes {
				leader.answer(4)
				f.expectOpen(leader)
				return
			}
			answerSlowly(4, 5, 6, 7)
			if leader.ctx.Err() == nil {
				f.Error("the return is still open after 2 s")
			}
		})
	}
}

func TestReturnIsDroppedIfTheLeadershipComesBack(t *testing.T) {
	for _, answersFirst := range []bool{false, true} {
		withStream(t, gateway, func(f *fixture) {
			outdated := f.startReturn(f.electOther(), 1)
			f.elect(f.first.member)
			if answersFirst {
				outdated.answer(1)
			}
			f.first.answer(1)
			f.expectOpen(f.first)
			f.expectAnswers(1)
		})
	}
}

func TestLateResponseCompletesNoReturn(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		late := f.startReturn(f.electOther(), 1)
		f.first.answer(1)
		f.sleep(returnTimeout)
		late.answer(1)
		f.expectOpen(f.first)
	})
}

func TestWaitAtTheLeaderIsNoLagOfTheFollower(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		f.elect(f.first.member)
		f.renew(0)
		f.first.answer(0)
		follower := f.startRace(1, 2)
		follower.answer(1)
		f.expectOpen(follower)
	})
}

func TestUnansweredReturnGivesWayToAHedge(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		f.startReturn(f.electOther(), 1)
		for _, delay := range []time.Duration{500 * time.Millisecond, 500 * time.Millisecond, time.Second, 2 * time.Second} {
			hedge := f.expectNewStreamAfter(delay)
			f.renew(1) // A return is due again.
			f.expectOpen(f.first, hedge)
		}
	})
}

func TestStreamWithOneRenewalDoesNotReturn(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		f.elect(f.memberBesides(f.first.member))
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
