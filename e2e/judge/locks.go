package judge

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// hold is a time in which somebody relied on a lock: from when it got it until it began to give it
// back.
type hold struct {
	load.Record // Locked
	until       time.Time
	expired     bool // its lease may have ended meanwhile: it was lost, and no lock was got with it later
}

// locks says who got a lock while somebody else relied on it, whose lease was alive.
func locks(app []load.Record, p load.Play) (bad []string) {
	longest := map[string]hold{} // by lock: of all before, the one that ends last
	for _, h := range holds(app, p) {
		before, taken := longest[h.Key]
		if taken && h.End.Before(before.until) {
			bad = append(bad, fmt.Sprintf("%s got %q %s, while %s held it until %s", h.Worker, h.Key, when(p, h.End), before.Worker, when(p, before.until)))
		}
		if !h.expired && (!taken || h.until.After(before.until)) {
			longest[h.Key] = h
		}
	}
	return bad
}

// holds are in the order in which they began.
func holds(app []load.Record, p load.Play) (all []hold) {
	current := map[string]int{} // by worker
	latest := map[string]int{}  // by lease
	for _, r := range app {
		switch i, holding := current[r.Worker]; {
		case r.What == load.Locked && r.Err == "":
			current[r.Worker], latest[r.Value] = len(all), len(all)
			all = append(all, hold{Record: r, until: p.Ended})
		case (r.What == load.Unlocked || r.What == habit.UnlockGivenUp) && holding:
			all[i].until = r.Begin
			delete(current, r.Worker)
		}
	}
	for _, r := range app {
		if i, locked := latest[r.Value]; r.What == load.Lost && locked {
			all[i].expired = true
		}
	}
	slices.SortStableFunc(all, func(a, b hold) int { return a.End.Compare(b.End) })
	return all
}
