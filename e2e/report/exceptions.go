package report

import (
	"fmt"
	"slices"

	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// exceptedLoss is what our client lost under one of a scenario's exceptions.
type exceptedLoss struct {
	scenario.Exception
	scenario string
	count    int
}

func (e exceptedLoss) String() string {
	return fmt.Sprintf("Exception in %s for %s (%d): %s.", e.scenario, e.Loss, e.count, e.Reason)
}

// exceptedLosses leaves out the exceptions that the result did not need.
func exceptedLosses(r scenario.Result) (all []exceptedLoss) {
	sc, last := r.Scenario, r.Last()
	exceptions, uses := slices.Clone(sc.Exceptions), verdict.Uses(last.Play)
	if sc.Revoked != "" {
		exceptions = append(exceptions, scenario.Exception{Loss: judge.LostLeases, Reason: sc.Revoked})
	}
	losses := judge.Losses(last.Play.Apps[load.Ours], last.Play)
	for _, e := range exceptions {
		n := len(losses[e.Loss])
		switch e.Loss {
		case judge.LostLeases:
			n = last.Sums[load.Ours].LeasesLost // The summary counts only those that the owner could have kept.
		case judge.FailedWrites:
			n += len(losses[judge.FailedLocks]) // A lock begins with a write, so the judge excepts it too.
		}
		counted := slices.ContainsFunc(all, func(earlier exceptedLoss) bool { return earlier.Loss == e.Loss })
		if n > 0 && !counted {
			all = append(all, exceptedLoss{e, sc.Name, n})
		}
	}
	for _, use := range uses {
		if kind := judge.Loss(use.Kind); use.Kind != loss.Time && !covers(exceptions, kind) {
			all = append(all, exceptedLoss{scenario.Exception{Loss: kind, Reason: string(use.Exception)}, sc.Name, use.Count})
		}
	}
	return all
}

// covers reports whether a scenario's own exceptions already account for a kind of loss.
func covers(exceptions []scenario.Exception, kind judge.Loss) bool {
	return slices.ContainsFunc(exceptions, func(e scenario.Exception) bool {
		return e.Loss == kind || e.Loss == judge.FailedWrites && kind == judge.FailedLocks
	})
}

// markExcepted formats a total of the given kinds of loss, as in "5 (3 excepted)".
func markExcepted(total int, excepted []exceptedLoss, kinds ...judge.Loss) string {
	n := 0
	for _, e := range excepted {
		if slices.Contains(kinds, e.Loss) {
			n += e.count
		}
	}
	// A total leaves out the calls that failed before the fault.
	if n = min(n, total); n == 0 {
		return fmt.Sprint(total)
	}
	return fmt.Sprintf("%d (%d excepted)", total, n)
}
