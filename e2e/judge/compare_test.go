package judge

import (
	"slices"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/load"
)

func TestWaitsForTheMutexAreComparedInFull(t *testing.T) {
	turns := func(ms ...int) (app records) {
		for _, end := range ms {
			app = append(app, load.Record{Worker: "lock 0", What: load.Locked, Begin: at(end), End: at(end)})
		}
		return app
	}
	gets := records{{Worker: "get 0", What: load.Get, Begin: at(2900), End: at(2900)}, {Worker: "get 0", What: load.Get, Begin: at(3000), End: at(10_500)}}
	for name, c := range map[string]struct {
		ours, official records
		isWorse        bool
	}{
		"as long, but it began later":  {turns(2900, 10_500), turns(1000, 8600), false},
		"longer":                       {turns(2900, 10_500), turns(2900, 8600), true},
		"longer only before the fault": {turns(1000, 8600), turns(2900, 8600), false},
		"a Get waits as long":          {gets, turns(1000, 8600), true},
		"no turn before the fault":     {turns(10_500), turns(8600), true},
	} {
		p := load.Play{Began: at(0), Fault: at(3000), Ended: at(11_000), Apps: map[string]records{load.Ours: c.ours, load.Official: c.official}}
		if got := slices.ContainsFunc(Compare(p), func(f Finding) bool { return f.Rule == waitRule }); got != c.isWorse {
			t.Errorf("%s: our wait counts as worse: %t, want %t", name, got, c.isWorse)
		}
	}
}
