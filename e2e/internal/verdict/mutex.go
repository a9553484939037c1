package verdict

import (
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// overlapsAfterFailedUnlock returns the findings of two holders of Go's mutex that a late write can explain. The workload keeps its
// session after an Unlock with an unknown outcome, although docs/guarantees.md says to close it. That deletion can then remove the
// key of a later turn, so nobody may rely on those turns.
func (t trial) overlapsAfterFailedUnlock() []string {
	var all, reliable []load.Record
	hasFailedUnlock := map[string]bool{} // Its keys are the leases.
	for _, r := range t.ours() {
		if habit.KindOf(r.Worker) != habit.Mutex {
			continue
		}
		all, reliable = append(all, r), append(reliable, r)
		switch {
		case r.What == load.Unlocked && r.Maybe:
			hasFailedUnlock[r.Value] = true
		case r.What == load.Locked && hasFailedUnlock[r.Value]:
			// The turn ends as it begins. It still must not begin during another's.
			r.What, r.Begin = load.Unlocked, r.End
			reliable = append(reliable, r)
		}
	}
	if unexplained := judge.Safety(reliable, t.play); len(unexplained) > 0 {
		return nil // The judge lists only its first findings, so the explained ones could hide the others.
	}
	return judge.Safety(all, t.play)
}
