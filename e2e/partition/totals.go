package main

import (
	"slices"

	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// totalsOf takes the first attempt of each result that could be judged.
func totalsOf(results []scenario.Result) (totals verdict.Totals) {
	for _, r := range results {
		i := slices.IndexFunc(r.Tries, func(t scenario.Try) bool { return t.Status == scenario.Passed || t.Status == scenario.Failed })
		if i >= 0 {
			totals = append(totals, verdict.TallyOf(r.Tries[i].Play))
		}
	}
	return totals
}
