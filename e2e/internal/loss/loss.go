// Package loss is for the checks of a scenario, and finds what an application has lost among its records. Package judge
// compares the losses of two applications, and package verdict decides which of them are excepted.
package loss

import (
	"maps"
	"slices"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Kind has the values of judge.Loss, and some more.
type Kind string

// The kinds that [All] finds.
const (
	Reads        Kind = "failed reads"
	Writes       Kind = "failed writes"
	Locks        Kind = "failed locks"
	Watches      Kind = "lost watches"
	QuietWatches Kind = "lost quiet watches"
	Leases       Kind = "lost leases"
)

// Time is the kind of a wait, which no record reports as a failure.
const Time Kind = "lost time"

// Loss is one failed call, lost watch or lease, or wait.
type Loss struct {
	Kind  Kind
	Index int // It is that of the record among those of its application.
	load.Record
}

// Is reports whether the loss has any of the kinds.
func (l Loss) Is(kinds ...Kind) bool { return slices.Contains(kinds, l.Kind) }

// IsCall reports whether the loss is a failed call.
func (l Loss) IsCall() bool { return l.Is(Reads, Writes, Locks) }

// All returns the losses from the start of the application to the end of the run, also the excepted ones.
func All(app []load.Record, p load.Play) (all []Loss) {
	for i, r := range app {
		if kind, lost := Of(r); lost && r.Begin.Before(p.Ended) {
			all = append(all, Loss{kind, i, r})
		}
	}
	for _, i := range lostQuietWatches(app) {
		all = append(all, Loss{QuietWatches, i, app[i]})
	}
	return all
}

// Unexcepted returns those of [All] to which no exception applies.
func Unexcepted(app []load.Record, p load.Play) []Loss {
	return slices.DeleteFunc(All(app, p), func(l Loss) bool { return l.Excepted != "" })
}

// Of returns what a single record shows to be lost. A quiet watch takes several.
func Of(r load.Record) (kind Kind, lost bool) {
	switch r.What {
	case load.Lost:
		return Leases, true
	case load.Event:
		return Watches, r.Err != ""
	case load.Locked:
		return Locks, r.Err != ""
	case load.Get, habit.ReadBack, habit.Exchanged:
		return Reads, r.Err != ""
	default:
		return Writes, r.Err != ""
	}
}

// lostQuietWatches returns the index of the end of each, or that of its creation if it has stayed silent.
func lostQuietWatches(app []load.Record) []int {
	type watch struct{ worker, key string }
	lost := map[watch]int{}
	for i, r := range app {
		switch w := (watch{r.Worker, r.Key}); {
		case r.What == load.QuietOpened, r.What == load.QuietEnded:
			lost[w] = i
		case r.What == load.QuietEvent && r.Excepted == "":
			delete(lost, w)
		}
	}
	return slices.Sorted(maps.Values(lost))
}

// IsProgress reports whether a quiet watch has got a response without an event.
func IsProgress(r load.Record) bool { return r.What == load.QuietEvent && r.Rev == 0 }
