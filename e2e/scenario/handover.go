package scenario

import (
	"fmt"
	"maps"
	"slices"

	"github.com/quorumwise/quorumwise/e2e/load"
)

// checkHandovers requires that each lock gets a new holder between the heal and the end of the run. It stands in
// for the limit on waiting, which cannot apply to Lock and Campaign: a call that waits on a partitioned member
// must stay there, and holds up those behind it.
func (sc Scenario) checkHandovers(p load.Play) (bad []string) {
	if !sc.LockRPCs {
		return nil
	}
	handedOver := map[string]bool{} // The keys are the names of the locks.
	for _, r := range p.Apps[load.Ours] {
		if r.What == load.Locked {
			handedOver[r.Key] = handedOver[r.Key] || r.Err == "" && r.End.After(p.Healed) && r.End.Before(p.Ended)
		}
	}
	for _, lock := range slices.Sorted(maps.Keys(handedOver)) {
		if !handedOver[lock] {
			bad = append(bad, fmt.Sprintf("nobody got %q in the %.1f s after the heal", lock, p.Ended.Sub(p.Healed).Seconds()))
		}
	}
	return bad
}
