package loss

import (
	"maps"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// shortestWait is the smallest margin of any rule on waiting. A shorter wait needs no exception.
const shortestWait = time.Second

// successes are the records that end a wait, unless they have an error.
var successes = []load.What{
	load.Get, load.Put, load.Txn, load.Event, load.Renewed, load.Locked, habit.Transferred, habit.ReadBack, habit.Exchanged,
}

// Waits returns the long times between two successes of each worker. The last one ends with the run. If a worker has had no
// success before the fault, its first wait begins there, as it does for package judge.
func Waits(app []load.Record, p load.Play) (all []Loss) {
	latest := map[string]time.Time{}
	endWait := func(worker string, at time.Time) {
		if since, known := latest[worker]; known && at.Sub(since) > shortestWait {
			all = append(all, Loss{Kind: Time, Record: load.Record{Worker: worker, Begin: since, End: at}})
		}
		latest[worker] = at
	}
	for _, r := range app {
		if _, known := latest[r.Worker]; !known && r.End.After(p.Fault) && slices.Contains(successes, r.What) {
			latest[r.Worker] = p.Fault
		}
		// The worker of transactions reads only in order to write.
		isPreparation := r.What == load.Get && habit.KindOf(r.Worker) == habit.Txn
		if r.Err == "" && slices.Contains(successes, r.What) && !isPreparation {
			endWait(r.Worker, r.End)
		}
	}
	for _, worker := range slices.Sorted(maps.Keys(latest)) {
		endWait(worker, p.Ended)
	}
	return all
}

// WaitRecord returns the record that says that a wait is excepted.
func WaitRecord(wait Loss) load.Record {
	return load.Record{Worker: "client", What: habit.Waited, Key: wait.Worker, Begin: wait.Begin, End: wait.End, Excepted: wait.Excepted}
}

// ExceptedWaits are those of one application, by worker.
type ExceptedWaits map[string][]habit.Period

// ExceptedWaitsOf collects the records of [WaitRecord].
func ExceptedWaitsOf(app []load.Record) ExceptedWaits {
	waits := ExceptedWaits{}
	for _, r := range app {
		if r.What == habit.Waited {
			waits[r.Key] = append(waits[r.Key], habit.Period{From: r.Begin, To: r.End})
		}
	}
	return waits
}

// Cover reports whether the worker was in an excepted wait right after the given time.
func (e ExceptedWaits) Cover(worker string, at time.Time) bool {
	return slices.ContainsFunc(e[worker], func(p habit.Period) bool { return !at.Before(p.From) && at.Before(p.To) })
}
