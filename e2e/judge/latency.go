package judge

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// latencyMargin is allowed besides twice the reference's latency and two round trips.
const latencyMargin = 20 * time.Millisecond

// timedCalls wait for nothing but etcd. A lock also waits for its holder, and a transfer can be repeated.
var timedCalls = []load.What{load.Get, load.Put, load.Txn, load.Granted, habit.ReadBack, habit.Exchanged}

// callKind is what one kind of worker does in one of its steps.
type callKind struct {
	worker habit.Kind
	what   load.What
}

// slowCalls describes the kinds of call whose slowest tenth takes too long without a fault. The call of a command is the
// first of its client.
func slowCalls(p load.Play, truth habit.Truth) (bad []string) {
	ours, references := latencies(p.Apps[load.Ours], truth.Steady), latencies(p.Apps[load.Official], truth.Steady)
	byName := func(a, b callKind) int { return cmp.Or(cmp.Compare(a.worker, b.worker), cmp.Compare(a.what, b.what)) }
	for _, kind := range slices.SortedFunc(maps.Keys(ours), byName) {
		if len(references[kind]) == 0 {
			continue
		}
		took, reference := slowestTenth(ours[kind]), slowestTenth(references[kind])
		if took > 2*reference+2*(truth.RTT+truth.Lag)+latencyMargin {
			bad = append(bad, fmt.Sprintf("without a fault, the slowest tenth of %d calls (%s, %s) took %v, and %v with the official client",
				len(ours[kind]), kind.worker, kind.what, took.Round(time.Millisecond), reference.Round(time.Millisecond)))
		}
	}
	return bad
}

// latencies returns those of the calls that lie within a period. A failed call counts with the time that it has taken.
func latencies(app []load.Record, within habit.Period) map[callKind][]time.Duration {
	all := map[callKind][]time.Duration{}
	for _, r := range app {
		if slices.Contains(timedCalls, r.What) && r.Excepted == "" && r.Begin.After(within.From) && r.End.Before(within.To) {
			kind := callKind{habit.KindOf(r.Worker), r.What}
			all[kind] = append(all[kind], r.End.Sub(r.Begin))
		}
	}
	return all
}

// slowestTenth returns the 90th percentile, which for up to ten calls is the slowest.
func slowestTenth(latencies []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(latencies))[len(latencies)*9/10]
}
