package route

import (
	"testing"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// placeStreams opens streams of one kind, and returns how many each member has got.
func placeStreams(t *testing.T, p *picker, kind rpc.Kind, count int) (placed [3]int) {
	for range count {
		i := chosen(t, p, rpc.Request{Kind: kind})
		placed[i]++
		carry(p.all[i].conn, kind, 1)
	}
	return placed
}

func TestKeepaliveStreamsGoOnlyToALeaderThatPassesItsChecks(t *testing.T) {
	for members, want := range map[string][3]int{
		"*H H H": {6, 0, 0},
		"H H H":  {2, 2, 2},
		"*D H H": {0, 3, 3},
		"*S H H": {0, 3, 3},
		"*S S S": {2, 2, 2},
	} {
		p := pickerOf(members)
		p.snapshot.Leader.Term = 2
		if got := placeStreams(t, p, rpc.Keepalive, 6); got != want {
			t.Errorf("%s: the members get %v streams, want %v", members, got, want)
		}
		attracts := want[1] == 0
		for i, member := range p.all {
			if term, isHere := p.renewalLeader(member.conn, false); (term != 0) != attracts || isHere != (attracts && i == 0) {
				t.Errorf("%s: a stream at member %d is told of term %d, and is at the leader: %t", members, i, term, isHere)
			}
		}
	}
}

func TestKeepaliveStreamsKeepNoWatchOffTheLeader(t *testing.T) {
	p := pickerOf("*H H H")
	placeStreams(t, p, rpc.Keepalive, 6)
	if got := placeStreams(t, p, rpc.Watch, 6); got != [3]int{2, 2, 2} {
		t.Errorf("the members get %v watches", got)
	}
}

func TestHedgeOfAKeepaliveStreamLeavesTheLeader(t *testing.T) {
	p := pickerOf("*H H H")
	hedge := &inflight.StreamInfo{Replaces: p.calls[0].conn, Elsewhere: true}
	if c, _ := p.chooseForStream(p.calls, rpc.Keepalive, hedge); c.conn == hedge.Replaces {
		t.Error("it goes to the leader again")
	}
}
