package judge

import (
	"fmt"
	"maps"
	"slices"

	"github.com/quorumwise/quorumwise/e2e/load"
)

func quietWatchName(r load.Record) string { return fmt.Sprintf("%s's watch of %q", r.Worker, r.Key) }

// lostQuietWatches describes the quiet watches that ended or stayed silent.
func lostQuietWatches(app []load.Record, p load.Play) []string {
	lost := map[string]string{}
	for _, r := range app {
		switch r.What {
		case load.QuietOpened:
			lost[quietWatchName(r)] = quietWatchName(r) + " never delivered the final write"
		case load.QuietEnded:
			lost[quietWatchName(r)] = fmt.Sprintf("%s ended %s: %s", quietWatchName(r), when(p, r.End), r.Value)
		case load.QuietEvent:
			delete(lost, quietWatchName(r))
		}
	}
	return slices.Sorted(maps.Values(lost))
}

// quietEvents is the safety check that a quiet watch delivers nothing but the final write, once.
func quietEvents(app []load.Record, p load.Play) (bad []string) {
	var final int64
	for _, c := range p.History {
		if c.Key == load.QuietKey {
			final = c.Rev
		}
	}
	delivered := map[string]bool{}
	for _, r := range app {
		if r.What != load.QuietEvent {
			continue
		}
		switch name := quietWatchName(r); {
		case r.Rev == 0:
			bad = append(bad, fmt.Sprintf("%s got an empty response %s", name, when(p, r.End)))
		case r.Rev != final:
			bad = append(bad, fmt.Sprintf("%s got revision %d, want %d", name, r.Rev, final))
		case delivered[name]:
			bad = append(bad, fmt.Sprintf("%s got revision %d twice", name, r.Rev))
		default:
			delivered[name] = true
		}
	}
	return bad
}
