package verdict

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/recovery"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// recoveryGroup is what the recovery check compares: one check of one kind of worker. Single workers cannot be paired,
// because chance decides which of them is at which member.
type recoveryGroup struct {
	kind  habit.Kind
	check string
}

func groupOf(result load.Record) recoveryGroup {
	return recoveryGroup{habit.KindOf(result.Worker), result.Key}
}

// checkRecovery reports each group in which more of our workers are stuck than of the official client's. It sees only
// the results of the recovery check, so that no exception or expectation can apply.
func checkRecovery(results map[string][]load.Record) (findings []string) {
	ours, references := map[recoveryGroup]int{}, map[recoveryGroup]int{}
	for _, r := range results[load.Official] {
		if r.Err != "" || r.End.Sub(r.Begin) > recovery.ReferenceTimeout || isAtAnotherCluster(r.Worker, results[load.Official]) {
			references[groupOf(r)]++
		}
	}
	var examples []load.Record
	for _, r := range results[load.Ours] {
		if r.Err == "" {
			continue
		}
		if ours[groupOf(r)]++; ours[groupOf(r)] == 1 {
			examples = append(examples, r)
		}
	}
	for _, r := range examples {
		if group := groupOf(r); ours[group] > references[group] {
			findings = append(findings, fmt.Sprintf("no recovery after %v on a healthy cluster: %s (%s): %s (%d of this kind, and %d with the official client)",
				recovery.Timeout, r.Key, r.Worker, r.Err, ours[group], references[group]))
		}
	}
	return findings
}

// comparableRecovery returns the results without those of our client with rare calls, if that may have a token which etcd
// holds after a restore. Its calls then hang through the TCP relay as on a direct connection, see docs/calls.md. That depends
// on when the client has last logged in, and after a rest its reference can have done so at another time.
func comparableRecovery(results map[string][]load.Record, plan draw.Plan) map[string][]load.Record {
	mayBeHeld := plan.Entry == draw.Gateway && plan.Auth && !plan.JWT && plan.Life.Event == draw.Restore
	if !mayBeHeld || plan.Rest() < draw.TokenTTL {
		return results
	}
	isRare := func(r load.Record) bool { return habit.KindOf(r.Worker) == habit.Rare }
	return map[string][]load.Record{
		load.Ours: slices.DeleteFunc(slices.Clone(results[load.Ours]), isRare), load.Official: results[load.Official],
	}
}

// isAtAnotherCluster reports whether a client reads from a stranger. A session or lock that it gets there is no recovery.
func isAtAnotherCluster(worker string, results []load.Record) bool {
	return slices.ContainsFunc(results, func(r load.Record) bool {
		return r.Worker == worker && strings.HasSuffix(r.Err, recovery.LacksValue)
	})
}
