package events

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/prober/incident"
)

func TestLostLeaseIsReportedOnce(t *testing.T) {
	var leases Leases
	now := time.Unix(1000, 0)
	for i, step := range []struct {
		after time.Duration
		ttl   int64
		want  incident.Reason
	}{{0, 5, ""}, {4 * time.Second, 5, ""}, {6 * time.Second, 5, Overdue}, {0, 5, ""}, {time.Second, 0, Expired}, {time.Second, 0, ""}} {
		now = now.Add(step.after)
		if e, isLost := leases.OnResponse(now, 1, step.ttl); isLost != (step.want != "") || isLost && e.Reason != step.want {
			t.Errorf("response %d: got %q and %v, want %q", i, e.Reason, isLost, step.want)
		}
	}
}

func TestLeasesThatAreNoLongerRenewedAreForgotten(t *testing.T) {
	var leases Leases
	for id := range int64(10_000) {
		now := time.Unix(id, 0)
		leases.OnResponse(now, id, 5)
		leases.Prune(now)
	}
	if len(leases.byID) > minLeasesToPrune {
		t.Errorf("%d leases are remembered", len(leases.byID))
	}
}
