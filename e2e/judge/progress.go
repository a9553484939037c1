package judge

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// answerMargin is how much longer than its references a call or stream may be silent in a fault. Where no member is
// left, ours hopes for one for 7 s before it gives the error that a reference gets at once.
const answerMargin = 7*time.Second + waitMargin

// leaseKind is that of the standard workers that renew a lease.
const leaseKind habit.Kind = "lease"

// The kinds of worker that are judged for their progress. The others wait for a lock, for a reader or for nothing.
var (
	streamKinds = []habit.Kind{"watch", leaseKind, habit.StubWatch, habit.StubLease}
	callKinds   = []habit.Kind{
		"get", "put", "txn", habit.STM, habit.Ordered, habit.Rereader,
		habit.StubGet, habit.StubPut, habit.StubRereader, habit.StubHasty,
	}
)

// silences are, by worker, the times in which a call or stream neither progressed nor ended.
func silences(app []load.Record, p load.Play, kind habit.Kind) map[string]spans {
	all, open := map[string]spans{}, map[string]time.Time{}
	for _, r := range app {
		switch {
		case habit.KindOf(r.Worker) != kind || r.Begin.After(p.Ended):
		case slices.Contains(callKinds, kind):
			all[r.Worker] = append(all[r.Worker], [2]time.Time{r.Begin, r.End})
		default:
			if since, isOpen := open[r.Worker]; isOpen {
				all[r.Worker] = append(all[r.Worker], [2]time.Time{since, r.End})
			}
			open[r.Worker] = r.End
			if endsForGood(r) {
				delete(open, r.Worker)
			}
		}
	}
	for worker, since := range open {
		if since.Before(p.Ended) {
			all[worker] = append(all[worker], [2]time.Time{since, p.Ended})
		}
	}
	return all
}

// endsForGood reports whether the worker does not open another stream at once. A new lease waits for the end of a rest.
func endsForGood(r load.Record) bool {
	return r.What == load.Lost || r.Err != "" && (r.What == load.Granted || r.Key == load.BusyKey)
}

// stuckWorkers describes, for each kind of worker, a call or stream of ours that was silent while all of its references
// progressed or ended. Unlike the longest wait, this compares the same moments, and counts an error as an answer.
func stuckWorkers(p load.Play, truth habit.Truth, faultsExcepted bool) (bad []string) {
	for _, kind := range slices.Concat(streamKinds, callKinds) {
		if why := stuckWorker(p, kind, truth, faultsExcepted); why != "" {
			bad = append(bad, why)
		}
	}
	return bad
}

func stuckWorker(p load.Play, kind habit.Kind, truth habit.Truth, faultsExcepted bool) string {
	ours, references := silences(p.Apps[load.Ours], p, kind), silences(p.Apps[load.Official], p, kind)
	excepted := loss.ExceptedWaitsOf(p.Apps[load.Ours])
	for _, worker := range slices.Sorted(maps.Keys(ours)) {
		for _, silence := range ours[worker] {
			from, to, margin := silence[0], silence[1], waitMargin
			if to.Sub(from) <= margin || excepted.Cover(worker, from) || hadNothingToDeliver(p, kind, from, to) {
				continue
			}
			if !truth.Calm(habit.Period{From: from, To: to}, settleTime) {
				if margin = answerMargin; faultsExcepted {
					continue
				}
			}
			if kind == leaseKind {
				// A renewal falls due at any moment, so the references may have been just in time for a gap between two faults.
				margin += truth.AllImpairedIn(habit.Period{From: from, To: to})
			}
			if longest, known := longestSilence(references, from, to); known && to.Sub(from) > longest+margin {
				return fmt.Sprintf("%s got neither an answer nor an error for %.1f s from %s, its references for %.1f s at most",
					worker, to.Sub(from).Seconds(), when(p, from), longest.Seconds())
			}
		}
	}
	return ""
}

// hadNothingToDeliver reports whether a watch was silent in a rest in which nobody wrote, and no reference was told of a
// lost leader. A reference that ends then has only lost its own connection, which is no news that our watch owes.
func hadNothingToDeliver(p load.Play, kind habit.Kind, from, to time.Time) bool {
	if kind != habit.Watch && kind != habit.StubWatch {
		return false
	}
	from, to = from.Add(waitMargin), to.Add(-waitMargin)
	isWithin := func(at time.Time) bool { return at.After(from) && at.Before(to) }
	covers := func(rest [2]time.Time) bool { return !rest[0].After(from) && !rest[1].Before(to) }
	saysNoLeader := func(r load.Record) bool {
		return isWithin(r.End) && strings.Contains(r.Err, rpctypes.ErrNoLeader.Error())
	}
	return from.Before(to) && slices.ContainsFunc(rests(p.Apps[load.Ours]), covers) &&
		!slices.ContainsFunc(p.Beats, isWithin) && !slices.ContainsFunc(p.Apps[load.Official], saysNoLeader)
}

// longestSilence is the longest one that overlaps a time. It is known only if the references have tried something in each
// half of that time. That is not so before they have started, in a rest, or after they have lost their streams for good.
func longestSilence(references map[string]spans, from, to time.Time) (longest time.Duration, known bool) {
	middle := from.Add(to.Sub(from) / 2)
	var triedEarly, triedLate bool
	for _, all := range references {
		for _, silence := range all.overlapping(from, to) {
			longest = max(longest, silence[1].Sub(silence[0]))
			triedEarly, triedLate = triedEarly || silence[0].Before(middle), triedLate || silence[1].After(middle)
		}
	}
	return longest, triedEarly && triedLate
}
