package verdict

import (
	"slices"
	"time"

	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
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
	cleanUp := habit.Period{From: end, To: end.Add(transitTime + t.Plan.RTT + t.Plan.Lag)}
	for _, i := range t.Incidents {
		disturbed := habit.Period{From: i.From, To: i.To.Add(electionTime + t.Plan.RTT)}
		if disturbed.Overlaps(cleanUp.From, cleanUp.To) && disturbed.To.After(cleanUp.To) {
			cleanUp.To = disturbed.To
		}
	}
	return cleanUp
}
