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

// comparableRecovery leaves out those of our results in a seed whose references show nothing.
func comparableRecovery(results map[string][]load.Record, plan draw.Plan) map[string][]load.Record {
	// A token that etcd holds after a restore hangs through the TCP relay as on a direct connection, see docs/calls.md. Whether
	// the client with rare calls has one depends on its last login, and after a rest its reference can have had that at another time.
	mayBeHeld := plan.Entry == draw.Gateway && plan.Auth && !plan.JWT && plan.Life.Event == draw.Restore
	rareTokensDiffer := mayBeHeld && plan.Rest() >= draw.TokenTTL
	// If neither client can make a call, a watch passes only by having ended earlier, which is a loss.
	bothAreStuck := isStuck(results[load.Ours]) && isStuck(results[load.Official])

	isIncomparable := func(r load.Record) bool {
		isWatchOfClient := r.Key == string(recovery.Watch) && !habit.IsOnStub(r.Worker)
		return rareTokensDiffer && habit.KindOf(r.Worker) == habit.Rare || bothAreStuck && isWatchOfClient
	}
	return map[string][]load.Record{
		load.Ours: slices.DeleteFunc(slices.Clone(results[load.Ours]), isIncomparable), load.Official: results[load.Official],
	}
}

// isStuck reports whether the main client of an application cannot read and write.
func isStuck(results []load.Record) bool {
	return slices.ContainsFunc(results, func(r load.Record) bool {
		return r.Worker == "client" && r.Key == string(recovery.Calls) && r.Err != ""
	})
}

// isAtAnotherCluster reports whether a client reads from a stranger. A session or lock that it gets there is no recovery.
func isAtAnotherCluster(worker string, results []load.Record) bool {
	return slices.ContainsFunc(results, func(r load.Record) bool {
		return r.Worker == worker && strings.HasSuffix(r.Err, recovery.LacksValue)
	})
}
