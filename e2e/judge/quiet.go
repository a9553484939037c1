package judge

import (
	"fmt"

	"github.com/quorumwise/quorumwise/e2e/load"
)

func quietWatchName(r load.Record) string { return fmt.Sprintf("%s's watch of %q", r.Worker, r.Key) }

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
		if r.What != load.QuietEvent || r.Excepted != "" {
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
