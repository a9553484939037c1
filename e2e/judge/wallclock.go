package judge

import (
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/e2e/load"
)

// Wait is the time between two successes of a worker as the application experienced it. Unlike an
// [Interruption], it includes elections.
type Wait struct {
	// Kind is the kind of worker, as in [Interruption.Kind].
	Kind string `json:"kind"`
	// Worker names the worker, as in [load.Record.Worker].
	Worker string `json:"worker"`
	// From is the time at which the wait began.
	From time.Time `json:"from"`
	// For is the wall-clock duration of the wait, without any period in which the scenario kept the worker idle.
	For time.Duration `json:"nanoseconds"`
	// Leaderless is the part of For in which no member committed a write.
	Leaderless time.Duration `json:"leaderlessNanoseconds"`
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

// Leaderless returns the start and end of each period in which the cluster committed no write, as during an election.
// Such a period is a gap of more than 250 ms in [load.Play.Beats].
func Leaderless(p load.Play) [][2]time.Time { return outages(p) }
