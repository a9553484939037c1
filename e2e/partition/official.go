package main

import (
	"fmt"
	"slices"

	"github.com/quorumwise/quorumwise/e2e/internal/compare"
	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/measure"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// officialReport compares the applications of seeds. They have no release beside them, so nothing else judges their losses.
func officialReport(results []scenario.Result) string {
	var seeds []compare.Seed
	for _, r := range results {
		var number uint
		_, err := fmt.Sscanf(r.Scenario.Name, "seed-%d", &number)
		if i := slices.IndexFunc(r.Tries, isJudged); i >= 0 && err == nil {
			play := compare.Play{Ours: measure.Of(r.Tries[i].Play, load.Ours), Official: measure.Of(r.Tries[i].Play, load.Official)}
			seeds = append(seeds, compare.Seed{Number: number, Kinds: draw.From(number).Kinds(), Change: play})
		}
	}
	if len(seeds) == 0 {
		return ""
	}
	return compare.OfficialReport(seeds)
}

func isJudged(t scenario.Try) bool { return t.Status == scenario.Passed || t.Status == scenario.Failed }
