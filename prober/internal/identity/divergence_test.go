package identity

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/membership"
)

// The scripts cannot show this, because there the rules about separate clusters apply first.
func TestOnlyMembersOfOneClusterAndTermDiverge(t *testing.T) {
	ahead := membership.Report{Cluster: 1, Member: 1, Term: 2, Revision: 50}
	for name, tt := range map[string]struct {
		behind membership.Report
		want   bool
	}{
		"another member":  {membership.Report{Cluster: 1, Member: 2, Term: 2, Revision: 10}, true},
		"the same member": {membership.Report{Cluster: 1, Member: 1, Term: 2, Revision: 10}, false},
		"another cluster": {membership.Report{Cluster: 2, Member: 2, Term: 2, Revision: 10}, false},
		"another term":    {membership.Report{Cluster: 1, Member: 2, Term: 3, Revision: 10}, false},
		"a denied check":  {membership.Report{}, false},
	} {
		var tracker Tracker
		tracker.Add("a", 0)
		tracker.Add("b", 0)
		now := time.Unix(1000, 0)
		for range 10 {
			for i, report := range []membership.Report{ahead, tt.behind} {
				now = now.Add(time.Second)
				tracker.compareRevisions(now, tracker.members[i], Check{Sent: now, Report: report})
			}
		}
		if _, found := tracker.FindDivergence(); found != tt.want {
			t.Errorf("%s: found is %v, want %v", name, found, tt.want)
		}
	}
}
