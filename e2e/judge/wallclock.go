package judge

import (
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/e2e/load"
)

// Wait is the time between two successes of a worker as the application experienced it. Unlike an
// [Interruption], it includes elections.
type Wait struct {
	Kind       string        `json:"kind"`
	Worker     string        `json:"worker"`
	From       time.Time     `json:"from"`
	For        time.Duration `json:"nanoseconds"`           // wall-clock time
	Leaderless time.Duration `json:"leaderlessNanoseconds"` // the part of For in which no member committed a write
}

// String gives the wall-clock time first, as in "2.1 s (1.8 s leaderless)".
func (w Wait) String() string {
	if w.Leaderless.Round(100*time.Millisecond) == 0 {
		return fmt.Sprintf("%.1f s", w.For.Seconds())
	}
	return fmt.Sprintf("%.1f s (%.1f s leaderless)", w.For.Seconds(), w.Leaderless.Seconds())
}

// Waits returns the waits of all workers from the fault to the end of the run.
func Waits(app []load.Record, p load.Play) []Wait { return waitsFrom(app, p, p.Fault) }

// LongestWait returns the longest wait of one kind of worker, or of any worker if kind is empty.
func LongestWait(waits []Wait, kind string) Wait {
	var longest Wait
	for _, w := range waits {
		if (kind == "" || w.Kind == kind) && w.For > longest.For {
			longest = w
		}
	}
	return longest
}

// Leaderless returns the start and end of each period in which no member committed a write.
func Leaderless(p load.Play) [][2]time.Time { return outages(p) }
