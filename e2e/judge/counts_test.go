package judge

import (
	"slices"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

func TestLossesOfCountedKindsAreComparedByNumber(t *testing.T) {
	leases := func(count int) records {
		return slices.Repeat(failing(habit.LeaseHolder, load.Lost, 1, inFault), count)
	}
	lists := failing(habit.Lister, habit.ReadBack, 1, inFault)
	stubLease := failing(habit.StubLease, load.Lost, 1, inFault)
	checkHabits(t, map[string]habitCase{
		"only ours":                     {ours: leases(1), want: []Rule{moreLossesRule}},
		"twice as many":                 {ours: leases(20), official: leases(10)},
		"over twice as many":            {ours: leases(21), official: leases(10), want: []Rule{moreLossesRule}},
		"another kind excuses none":     {ours: lists, official: leases(10), want: []Rule{moreLossesRule}},
		"they excuse no other worker's": {ours: stubLease, official: leases(10), want: []Rule{Rule(LostLeases)}},
	})
}
