package judge

import (
	"slices"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

func TestSlowestTenthIsComparedWithoutAFault(t *testing.T) {
	lists := func(count, beginMS, tookMS int) records {
		list := load.Record{Worker: habit.Lister.Worker(0), What: habit.ReadBack, Begin: at(beginMS), End: at(beginMS + tookMS)}
		return slices.Repeat(records{list}, count)
	}
	const steady = steadyFrom + 1
	reference := lists(20, steady, 10)
	checkHabits(t, map[string]habitCase{
		"twice as long plus 20 ms": {ours: lists(20, steady, 40), official: reference},
		"longer":                   {ours: lists(20, steady, 41), official: reference, want: []Rule{latencyRule}},
		"a tenth is slow":          {ours: slices.Concat(lists(18, steady, 10), lists(2, steady, 500)), official: reference, want: []Rule{latencyRule}},
		"a twentieth is slow":      {ours: slices.Concat(lists(19, steady, 10), lists(1, steady, 500)), official: reference},
		"the only call is slow":    {ours: lists(1, steady, 500), official: reference, want: []Rule{latencyRule}},
		"slow in a fault":          {ours: lists(20, inFault, 500), official: reference},
	})
}
