package verdict

import (
	"slices"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Use says how often an exception has applied to one kind of our losses.
type Use struct {
	Exception Name
	Kind      loss.Kind
	Count     int
}

// Uses returns those of a play that [Judge] has marked, in the order in which they began.
func Uses(p load.Play) (uses []Use) {
	app := p.Apps[load.Ours]
	kinds := map[int]loss.Kind{}
	for _, l := range loss.All(app, p) {
		kinds[l.Index] = l.Kind
	}
	for i, r := range app {
		if r.Excepted == "" {
			continue
		}
		if r.What == habit.Waited {
			kinds[i] = loss.Time
		}
		uses = addUse(uses, Use{Name(r.Excepted), kinds[i], 1})
	}
	return uses
}

func addUse(uses []Use, use Use) []Use {
	i := slices.IndexFunc(uses, func(u Use) bool { return u.Exception == use.Exception && u.Kind == use.Kind })
	if i < 0 {
		return append(uses, use)
	}
	uses[i].Count += use.Count
	return uses
}
