package judge

import (
	"fmt"
	"maps"
	"slices"

	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Loss is a kind of work that an application can lose.
type Loss string

// The kinds of loss.
const (
	FailedReads      = Loss(loss.Reads)
	FailedWrites     = Loss(loss.Writes) // including lease grants and unlocks
	FailedLocks      = Loss(loss.Locks)  // several calls, and the wait for the holder, under one deadline
	LostWatches      = Loss(loss.Watches)
	LostQuietWatches = Loss(loss.QuietWatches)
	LostLeases       = Loss(loss.Leases)

	// LostTime is a longer wait, or a later end of the watches, than the official client's. Only [Compare] finds it.
	LostTime = Loss(loss.Time)
)

// Losses describes everything that an application lost, from its start to the end of the run.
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

// NeverWorse checks that where the official client fails no call, or loses no watch or lease, neither
// does ours in the same run. Quiet watches must survive even if those of the official client do not.
// It returns a sentence for each kind of loss that breaks the rule and is not excepted, either
// by the arguments or by [load.Record.Excepted].
func NeverWorse(p load.Play, excepted ...Loss) (bad []string) {
	worse := worseLosses(p, excepted)
	for _, kind := range slices.Sorted(maps.Keys(worse)) {
		bad = append(bad, worse[kind])
	}
	return bad
}

func worseLosses(p load.Play, excepted []Loss) map[Loss]string {
	ours, official := unexceptedLosses(p.Apps[load.Ours], p), unexceptedLosses(p.Apps[load.Official], p)
	officialFailedCalls := len(official[FailedReads])+len(official[FailedWrites])+len(official[FailedLocks]) > 0
	tolerated := map[Loss]bool{
		FailedReads:  officialFailedCalls,
		FailedWrites: officialFailedCalls,
		FailedLocks:  officialFailedCalls || slices.Contains(excepted, FailedWrites), // A lock begins with a write.
		LostWatches:  len(official[LostWatches]) > 0,
		LostLeases:   len(official[LostLeases]) > 0,
	}
	worse := map[Loss]string{}
	for kind := range ours {
		if len(ours[kind]) == 0 || tolerated[kind] || slices.Contains(excepted, kind) {
			continue
		}
		worse[kind] = fmt.Sprintf("%s: %d, official client %d; the first: %s", kind, len(ours[kind]), len(official[kind]), ours[kind][0])
	}
	return worse
}
