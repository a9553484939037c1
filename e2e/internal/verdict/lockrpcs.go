package verdict

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// repeatsItself reports whether a loss of ours is a Lock, Campaign, Unlock or Resign RPC whose recipe the library or the
// gRPC mode has run. They repeat its requests until the caller's deadline, whereas the TCP relay passes the RPC on.
func (t trial) repeatsItself(l loss.Loss) bool {
	return !t.Relay && habit.CallsLockRPCs(l.Worker) && (l.What == load.Locked || l.What == load.Unlocked)
}

// lostItsPlace reports whether a Lock or Campaign RPC has found its key deleted.
func lostItsPlace(r load.Record) bool {
	return r.What == load.Locked && habit.CallsLockRPCs(r.Worker) && says(loss.Loss{Record: r}, concurrency.ErrSessionExpired, concurrency.ErrElectionNotLeader)
}

// markDisplaced turns each lost place that an overlapping call explains into a record of [habit.Displaced], which is
// no loss. The caller has brought it on itself, with any client, and those of the official client would excuse all of ours.
func (t trial) markDisplaced(app []load.Record) {
	type place struct{ lock, lease string }
	cleanUps := map[place][]habit.Period{}
	for _, r := range app {
		// A call that has lost its place has no key left to delete.
		if r.What == habit.LockGivenUp || r.What == load.Locked && r.Err != "" && !lostItsPlace(r) {
			cleanUps[place{r.Key, r.Value}] = append(cleanUps[place{r.Key, r.Value}], t.cleanUpAfter(r.End))
		}
	}
	for i, r := range app {
		overlaps := func(cleanUp habit.Period) bool { return cleanUp.Overlaps(r.Begin, r.End) }
		if lostItsPlace(r) && slices.ContainsFunc(cleanUps[place{r.Key, r.Value}], overlaps) {
			app[i].What, app[i].Value, app[i].Err = habit.Displaced, r.Err, ""
		}
	}
}

// cleanUpAfter returns when the key of a call that has ended without the lock can be deleted. That takes a round trip,
// unless a fault holds it up.
func (t trial) cleanUpAfter(end time.Time) habit.Period {
	cleanUp := habit.Period{From: end, To: end.Add(transitTime + t.Plan.Trip() + t.Plan.Lag)}
	for _, i := range t.Incidents {
		disturbed := habit.Period{From: i.From, To: i.To.Add(t.electionTime() + t.Plan.Trip())}
		if disturbed.Overlaps(cleanUp.From, cleanUp.To) && disturbed.To.After(cleanUp.To) {
			cleanUp.To = disturbed.To
		}
	}
	return cleanUp
}

// checkHandovers limits how long a lock stays free while a contender waits for it. It stands in for the limit on
// waiting, which cannot apply to a call that queues behind several long holds.
func (t trial) checkHandovers() (bad []string) {
	if !t.LockRPCs {
		return nil
	}
	byLock := map[string][]load.Record{}
	for _, r := range t.ours() {
		if habit.CallsLockRPCs(r.Worker) {
			byLock[r.Key] = append(byLock[r.Key], r)
		}
	}
	for _, lock := range slices.Sorted(maps.Keys(byLock)) {
		for _, free := range t.freePeriods(byLock[lock]) {
			if waited := t.waitedIn(free, byLock[lock]); waited > max(t.MaxWait, Patience) {
				bad = append(bad, fmt.Sprintf("%q stayed free from %+.3fs while contenders waited for %.1f s, not counting leaderless time",
					lock, free.From.Sub(t.play.Fault).Seconds(), waited.Seconds()))
			}
		}
	}
	return bad
}

// freePeriods returns the judged times in which one lock had no holder. A hold ends when the first Unlock begins.
func (t trial) freePeriods(calls []load.Record) (all []habit.Period) {
	type change struct {
		at    time.Time
		holds bool
	}
	var changes []change
	holding := map[string]bool{} // The keys are workers.
	for _, r := range calls {
		switch {
		case r.What == load.Locked && r.Err == "":
			holding[r.Worker], changes = true, append(changes, change{r.End, true})
		case (r.What == load.Unlocked || r.What == habit.UnlockGivenUp) && holding[r.Worker]:
			holding[r.Worker], changes = false, append(changes, change{r.Begin, false})
		}
	}
	// The next holder can be recorded before the Unlock that let it in has returned.
	slices.SortStableFunc(changes, func(a, b change) int { return a.at.Compare(b.at) })
	judged, last := habit.Period{From: t.judgedFrom(), To: t.play.Ended}, change{at: t.play.Began}
	for _, next := range append(changes, change{at: t.play.Ended}) {
		if free := (habit.Period{From: last.at, To: next.at}).Within(judged); !last.holds && free.Length() > 0 {
			all = append(all, free)
		}
		last = next
	}
	return all
}

// waitedIn returns for how much of a period a contender was in a Lock or Campaign while the cluster served others.
func (t trial) waitedIn(period habit.Period, calls []load.Record) (waited time.Duration) {
	for _, r := range slices.SortedFunc(slices.Values(calls), func(a, b load.Record) int { return a.Begin.Compare(b.Begin) }) {
		isWait := r.What == load.Locked || r.What == habit.LockGivenUp || r.What == habit.Displaced
		if wait := (habit.Period{From: r.Begin, To: r.End}).Within(period); isWait && wait.Length() > 0 {
			waited += t.servedIn(wait)
			period.From = wait.To // The time that several calls share counts once.
		}
	}
	return waited
}

// servedIn returns the length of a period without its leaderless time.
func (t trial) servedIn(period habit.Period) time.Duration {
	served := period.Length()
	for _, outage := range judge.Leaderless(t.play) {
		served -= habit.Period{From: outage[0], To: outage[1]}.Within(period).Length()
	}
	return served
}
