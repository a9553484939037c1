package admin

import (
	"testing"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
)

func serving(member, leader membership.ID) healthsvc.State {
	return healthsvc.State{Report: membership.Report{Member: member, Leader: leader, Quorum: true}, Serving: true, Read: true}
}

func TestMemberOverridesItsShimAboutTheLeader(t *testing.T) {
	if m := assess(Member{}, observation{shim: Shim{Location: Sidecar}, reported: serving(1, 1), direct: serving(1, 2)}); m.IsLeader() || m.Leader != 2 {
		t.Errorf("the leader is %v, want 2", m.Leader)
	}
}

func TestShimAtAnotherMembersURLIsNotUsed(t *testing.T) {
	if m := assess(Member{ID: 1}, observation{shim: Shim{Location: Sidecar}, reported: serving(2, 2)}); m.State != Unhealthy || m.Shim.Location != NoShim {
		t.Errorf("got %#v", m)
	}
}

func TestMemberIsSuspectWhileItsShimStillServes(t *testing.T) {
	noQuorum := healthsvc.State{Read: true}
	for want, reported := range map[State]healthsvc.State{Suspect: serving(1, 1), Unhealthy: noQuorum} {
		if got := (observation{direct: noQuorum, reported: reported}).state(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestCorruptMemberDoesNotServe(t *testing.T) {
	corrupt := serving(1, 1)
	corrupt.Corrupt = true
	for _, o := range []observation{{direct: corrupt, reported: serving(1, 1)}, {direct: serving(1, 1), reported: corrupt}} {
		if o.isServing() {
			t.Errorf("%+v is serving", o)
		}
	}
}
