package gateway

import (
	"testing"

	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

func TestWhenTheFirstClientsAreServed(t *testing.T) {
	for _, tt := range []struct {
		members string
		prefer  Prefer
		warning prober.Cause
		want    bool
	}{
		{"??", Any, "", true},
		{"h", Any, "", false},
		{"h", Any, discovery.CauseSingleEndpoint, true},
		{"h", Any, prober.CauseLeaderNotListed, false},
		{"hs", Leader, "", false},
		{"sh", Leader, "", true},
		{"hs", Leader, prober.CauseLeaderUnknown, true},
	} {
		snapshot := &prober.Snapshot{Members: membersIn(tt.members)}
		if tt.warning != "" {
			snapshot.Warnings = []prober.Warning{{Cause: tt.warning}}
		}
		if got := newView(snapshot, &discovery.Result{}, Config{Prefer: tt.prefer}).settled(tt.prefer); got != tt.want {
			t.Errorf("%+v: settled is %v", tt, got)
		}
	}
}

// membersIn returns members from the initials of their states: h(ealthy), s(uspect) or ? (unknown). The last one leads.
func membersIn(initials string) (members []prober.Member) {
	states := map[rune]prober.State{'h': prober.Healthy, 's': prober.Suspect, '?': prober.Unknown}
	for i, s := range initials {
		members = append(members, prober.Member{State: states[s], Leads: i == len(initials)-1})
	}
	return members
}
