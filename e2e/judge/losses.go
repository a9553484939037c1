package judge

import (
	"fmt"
	"maps"
	"slices"

	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Loss is a kind of failure that an application can see, such as a failed read or a lost lease.
type Loss string

// The kinds of loss.
const (
	// FailedReads stands for reads that returned an error.
	FailedReads = Loss(loss.Reads)
	// FailedWrites stands for writes that returned an error, including lease grants and unlocks.
	FailedWrites = Loss(loss.Writes)
	// FailedLocks stands for failed attempts to acquire a lock. One attempt has a single deadline for several calls and
	// the wait for the previous holder.
	FailedLocks = Loss(loss.Locks)
	// LostWatches stands for watches of frequently changing keys that ended prematurely.
	LostWatches = Loss(loss.Watches)
	// LostQuietWatches stands for watches of [load.QuietKey] that ended prematurely or never delivered the final write.
	LostQuietWatches = Loss(loss.QuietWatches)
	// LostLeases stands for leases that were lost while their owner was trying to renew them.
	LostLeases = Loss(loss.Leases)
)

// Losses returns a message for each failed call, lost watch and lost lease of an application in the whole run, grouped
// by kind.
func Losses(app []load.Record, p load.Play) map[Loss][]string {
	return describeByKind(loss.All(app, p), p)
}

func unexceptedLosses(app []load.Record, p load.Play) map[Loss][]string {
	return describeByKind(loss.Unexcepted(app, p), p)
}

func describeByKind(all []loss.Loss, p load.Play) map[Loss][]string {
	losses := map[Loss][]string{LostQuietWatches: nil}
	for _, l := range all {
		losses[Loss(l.Kind)] = append(losses[Loss(l.Kind)], describeLoss(l.Record, p))
	}
	slices.Sort(losses[LostQuietWatches])
	return losses
}

func describeLoss(r load.Record, p load.Play) string {
	switch r.What {
	case load.Lost:
		return fmt.Sprintf("%s lost lease %s %s", r.Worker, r.Value, when(p, r.End))
	case load.QuietOpened:
		return quietWatchName(r) + " never delivered the final write"
	case load.QuietEnded:
		return fmt.Sprintf("%s ended %s: %s", quietWatchName(r), when(p, r.End), r.Value)
	}
	return who(p, r) + ": " + r.Err
}

// NeverWorse enforces the design goal that quorumwise is never worse than the official client. If the official client
// had no failed call in the run, quorumwise must have none, and likewise for lost watches and lost leases. Watches of
// [load.QuietKey] must survive even if those of the official client do not.
//
// It returns a message for each kind of loss that violates this rule. It ignores records that have
// [load.Record.Excepted] set.
func NeverWorse(p load.Play) (bad []string) {
	ours, official := unexceptedLosses(p.Apps[load.Ours], p), unexceptedLosses(p.Apps[load.Official], p)
	officialFailedCalls := len(official[FailedReads])+len(official[FailedWrites])+len(official[FailedLocks]) > 0
	tolerated := map[Loss]bool{
		FailedReads:  officialFailedCalls,
		FailedWrites: officialFailedCalls,
		FailedLocks:  officialFailedCalls,
		LostWatches:  len(official[LostWatches]) > 0,
		LostLeases:   len(official[LostLeases]) > 0,
	}
	for _, kind := range slices.Sorted(maps.Keys(ours)) {
		if len(ours[kind]) > 0 && !tolerated[kind] {
			bad = append(bad, fmt.Sprintf("%s: %d, official client %d; the first: %s", kind, len(ours[kind]), len(official[kind]), ours[kind][0]))
		}
	}
	return bad
}
