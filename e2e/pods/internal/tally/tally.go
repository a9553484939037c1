// Package tally is for the tests in e2e/pods, and defines what the application in a pod reports to them.
package tally

import (
	"fmt"
	"time"
)

// Tally describes the time since the previous report, or since the application has started.
type Tally struct {
	Calls    int
	Failures []string // The failed calls, the ended watches and the lost leases.
	// LongestStall is the longest time for which a reader or writer had no success, or the watch had no event.
	LongestStall time.Duration
	// StallEnd says when that stall has ended, and whose it was, so that it can be found in the logs.
	StallEnd string
	// StrayWrites counts the writes that were acknowledged by another cluster than the application's first write.
	StrayWrites int
	// Resolved is when the name of the flag -resolve first had an address, and FirstWrite when a write first succeeded.
	// Both are zero until then, and every later report repeats them.
	Resolved, FirstWrite time.Time
}

func (t Tally) String() string {
	stall := t.LongestStall.Round(10 * time.Millisecond)
	return fmt.Sprintf("%d failures in %d calls, longest stall %v (%s)", len(t.Failures), t.Calls, stall, t.StallEnd)
}
