package judge

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/e2e/load"
)

// What can be wrong with the delivery of a change, as a sentence says it.
const (
	lost      = "never got"
	cutShort  = "had not come to the end when it was stopped: it lacks" // it may only be late
	doubled   = "got once more"
	unordered = "got after a newer one"
	invented  = "got what never happened:"
)

// flaw is one fault of a watch.
type flaw struct {
	worker, what string
	change       load.Change
	at           time.Time // when the event came, or the one before it where it did not
}

func watches(app []load.Record, p load.Play) []string { return describe(flaws(app, p), p) }

// wrongEvents describes the flaws that more time could not mend.
func wrongEvents(app []load.Record, p load.Play) []string {
	return describe(slices.DeleteFunc(flaws(app, p), func(f flaw) bool { return f.what == cutShort }), p)
}

func describe(flaws []flaw, p load.Play) (bad []string) {
	for _, f := range flaws {
		bad = append(bad, fmt.Sprintf("%s %s revision %d of %q, %s", f.worker, f.what, f.change.Rev, f.change.Key, when(p, f.at)))
	}
	return bad
}

// previousValues checks that each event of the busy key came with the value that it replaced, if the watch asked for that.
func previousValues(app []load.Record, p load.Play) (bad []string) {
	replaced, current := map[int64]int64{}, int64(0)
	changes, _ := changesUnder(load.BusyKey, p)
	for _, c := range changes {
		replaced[c.Rev], current = current, c.Rev
		if c.Delete {
			current = 0
		}
	}
	for _, r := range app {
		if r.PrevKV && r.PrevRev != replaced[r.Rev] {
			bad = append(bad, fmt.Sprintf("%s has the previous revision %d, want %d", who(p, r), r.PrevRev, replaced[r.Rev]))
		}
	}
	return bad
}

// changesUnder returns the history of a prefix, and the index of each change in it.
func changesUnder(prefix string, p load.Play) (changes []load.Change, place map[load.Change]int) {
	place = map[load.Change]int{}
	for _, c := range p.History {
		if strings.HasPrefix(c.Key, prefix) {
			place[c] = len(changes)
			changes = append(changes, c)
		}
	}
	return changes, place
}

// flaws compares what each watch delivered with the history of the beats or the busy key. A watch
// begins with its first event.
func flaws(app []load.Record, p load.Play) (all []flaw) {
	events := map[string][]load.Record{}
	for _, r := range app {
		if r.What == load.Event && r.Err == "" {
			events[r.Worker] = append(events[r.Worker], r)
		}
	}
	for _, worker := range slices.Sorted(maps.Keys(events)) {
		watched := load.BeatPrefix
		if events[worker][0].Key == load.BusyKey {
			watched = load.BusyKey
		}
		beats, place := changesUnder(watched, p)
		all = append(all, follow(events[worker], beats, place)...)
	}
	return all
}

// follow goes along the events of one watch, then along the beats.
func follow(events []load.Record, beats []load.Change, place map[load.Change]int) (all []flaw) {
	add := func(what string, c load.Change, at time.Time) {
		all = append(all, flaw{events[0].Worker, what, c, at})
	}
	first, last := len(beats), -1
	came := make([]time.Time, len(beats))
	for _, e := range events {
		c := load.Change{Rev: e.Rev, Key: e.Key, Value: e.Value, Delete: e.Delete}
		i, happened := place[c]
		switch {
		case !happened:
			add(invented, c, e.End)
			continue
		case !came[i].IsZero():
			add(doubled, c, e.End)
		case i < last:
			add(unordered, c, e.End)
		}
		came[i], first, last = e.End, min(first, i), max(last, i)
	}
	for first > 0 && first < len(beats) && beats[first-1].Rev == beats[first].Rev {
		first-- // a transaction is whole
	}
	at := events[0].End
	for i := first; i < last; i++ {
		if came[i].IsZero() {
			add(lost, beats[i], at)
		} else {
			at = came[i]
		}
	}
	if rest := beats[last+1:]; slices.ContainsFunc(rest, func(c load.Change) bool { return c.Key == load.BeatEnd || c.Value == load.FinalValue }) {
		add(cutShort, rest[0], events[len(events)-1].End)
	}
	return all
}
