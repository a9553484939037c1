package loss

import (
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// HeldLocks returns the failed calls of Unlock and Resign whose key has stayed until the end of the run.
func HeldLocks(app []load.Record, p load.Play) (held []load.Record) {
	for _, r := range app {
		if r.What == habit.Unreleased && r.End.Before(p.Ended) && existsAtTheEnd(r.Key, p) {
			held = append(held, r)
		}
	}
	return held
}

// existsAtTheEnd looks at the store as it was at the final write.
func existsAtTheEnd(key string, p load.Play) (exists bool) {
	for _, c := range p.History {
		switch c.Key {
		case load.BeatEnd:
			return exists
		case key:
			exists = !c.Delete
		}
	}
	return exists
}
