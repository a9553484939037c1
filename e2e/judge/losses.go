package judge

import (
	"fmt"
	"maps"
	"slices"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Loss is a kind of work that an application can lose.
type Loss string

// The kinds of loss.
const (
	FailedReads      Loss = "failed reads"
	FailedWrites     Loss = "failed writes" // including lease grants and unlocks
	FailedLocks      Loss = "failed locks"  // several calls, and the wait for the holder, under one deadline
	LostWatches      Loss = "lost watches"
	LostQuietWatches Loss = "lost quiet watches"
	LostLeases       Loss = "lost leases"

	// LostTime is a longer wait, or a later end of the watches, than the official client's. Only [Compare] finds it.
	LostTime Loss = "lost time"
)

// Losses describes everything that an application lost, from its start to the end of the run.
func Losses(app []load.Record, p load.Play) map[Loss][]string {
	losses := map[Loss][]string{LostQuietWatches: lostQuietWatches(app, p)}
	for _, r := range app {
		loss, lost := lossOf(r)
		if !lost || !r.Begin.Before(p.Ended) {
			continue
		}
		losses[loss] = append(losses[loss], describeLoss(r, p))
	}
	return losses
}

func describeLoss(r load.Record, p load.Play) string {
	if r.What == load.Lost {
		return fmt.Sprintf("%s lost lease %s %s", r.Worker, r.Value, when(p, r.End))
	}
	return who(p, r) + ": " + r.Err
}

func lossOf(r load.Record) (Loss, bool) {
	switch r.What {
	case load.Lost:
		return LostLeases, true
	case load.Event:
		return LostWatches, r.Err != ""
	case load.Locked:
		return FailedLocks, r.Err != ""
	case load.Get, habit.ReadBack, habit.Exchanged:
		return FailedReads, r.Err != ""
	default:
		return FailedWrites, r.Err != ""
	}
}

// NeverWorse checks that where the official client fails no call, or loses no watch or lease, neither
// does ours in the same run. Quiet watches must survive even if those of the official client do not.
// It returns a sentence for each kind of loss that breaks the rule and is not excepted.
func NeverWorse(p load.Play, excepted ...Loss) (bad []string) {
	worse := worseLosses(p, excepted)
	for _, loss := range slices.Sorted(maps.Keys(worse)) {
		bad = append(bad, worse[loss])
	}
	return bad
}

func worseLosses(p load.Play, excepted []Loss) map[Loss]string {
	ours, official := Losses(p.Apps[load.Ours], p), Losses(p.Apps[load.Official], p)
	officialFailedCalls := len(official[FailedReads])+len(official[FailedWrites])+len(official[FailedLocks]) > 0
	tolerated := map[Loss]bool{
		FailedReads:  officialFailedCalls,
		FailedWrites: officialFailedCalls,
		FailedLocks:  officialFailedCalls || slices.Contains(excepted, FailedWrites), // A lock begins with a write.
		LostWatches:  len(official[LostWatches]) > 0,
		LostLeases:   len(official[LostLeases]) > 0,
	}
	worse := map[Loss]string{}
	for loss := range ours {
		if len(ours[loss]) == 0 || tolerated[loss] || slices.Contains(excepted, loss) {
			continue
		}
		worse[loss] = fmt.Sprintf("%s: %d, official client %d; the first: %s", loss, len(ours[loss]), len(official[loss]), ours[loss][0])
	}
	return worse
}
