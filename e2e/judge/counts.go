package judge

import (
	"fmt"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// moreLosses describes the counted kinds of worker that have lost over twice as many calls or leases as their reference.
// With thousands of leases, one that the reference has lost must not excuse all of ours.
func moreLosses(p load.Play) (bad []string) {
	for _, kind := range habit.CountedKinds {
		isOfKind := func(r load.Record) bool { return habit.KindOf(r.Worker) == kind && isLoss(r, p) }
		ours, reference := keep(p.Apps[load.Ours], isOfKind), keep(p.Apps[load.Official], isOfKind)
		if len(ours) > 2*len(reference) {
			bad = append(bad, fmt.Sprintf("our %s had %d losses, and its reference %d; the first: %s", kind, len(ours), len(reference), describeLoss(ours[0], p)))
		}
	}
	return bad
}
