package slowleader

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
)

// candidate describes a healthy voter. A disk latency of zero is unknown.
type candidate struct {
	disk, roundTrip time.Duration
	isLate          bool // Its latest quorum check has not passed yet.
}

func (c candidate) state(id membership.ID) healthsvc.State {
	state := voter(id, c.disk)
	state.RoundTrip, state.Quorum = c.roundTrip, !c.isLate
	return state
}

func TestSuccessors(t *testing.T) {
	for _, tt := range []struct {
		name          string
		leaderDisk    time.Duration
		better, worse candidate
	}{
		{"two fast disks", ms, candidate{disk: ms, roundTrip: 9 * ms}, candidate{disk: 2 * ms}},
		{"two slow disks", ms, candidate{disk: 50 * ms}, candidate{disk: 90 * ms}},
		{"fast and slow", ms, candidate{disk: ms}, candidate{disk: 50 * ms}},
		{"fast and unknown", ms, candidate{disk: 10 * ms}, candidate{}},
		{"unknown and slow", ms, candidate{}, candidate{disk: 50 * ms}},
		{"as slow as the leader, and unknown", 40 * ms, candidate{disk: 50 * ms}, candidate{}},
		{"fast and unknown, at a restarted leader", 0, candidate{disk: 10 * ms}, candidate{}},
		{"unknown and slow, at a restarted leader", 0, candidate{}, candidate{disk: 50 * ms}},
		{"both unknown", ms, candidate{roundTrip: ms}, candidate{roundTrip: 60 * ms}},
		{"one late check", ms, candidate{disk: 50 * ms}, candidate{disk: ms, isLate: true}},
		{"two late checks", ms, candidate{disk: ms, isLate: true}, candidate{isLate: true}},
	} {
		better, worse := tt.better.state(2), tt.worse.state(3)
		for _, peers := range [][]healthsvc.State{{better, worse}, {worse, better}} {
			switch got := (Facts{Self: voter(1, tt.leaderDisk), Peers: peers}).Successors(); {
			case len(got) != len(peers):
				t.Errorf("%s: %d successors, want both peers", tt.name, len(got))
			case got[0].Member != better.Member:
				t.Errorf("%s: the successor is %+v, want %+v", tt.name, tt.worse, tt.better)
			}
		}
	}
}
