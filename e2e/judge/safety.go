package judge

import (
	"fmt"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/e2e/load"
)

// Safety is what no fault excuses, a sentence for each promise that was broken to an application:
// watches deliver every change once and in order, reads and writes are linearizable, no write
// happens twice, nobody shares a lock, and no goroutine outlives its client. Leases are counted by [Sum],
// as some faults take them from everybody.
func Safety(app []load.Record, p load.Play) []string { return safety(app, p, watches) }

// check returns a sentence for each violation.
type check func([]load.Record, load.Play) []string

func safety(app []load.Record, p load.Play, events check) []string {
	var all []string
	for _, check := range []check{events, previousValues, quietEvents, writes, calls, locks, goroutines} {
		all = append(all, shorten(check(app, p))...)
	}
	return all
}

// shorten keeps the first sentences of a check: one cause can break a promise a thousand times.
func shorten(bad []string) []string {
	const most = 10
	if len(bad) <= most {
		return bad
	}
	return append(bad[:most:most], fmt.Sprintf("and %d more like these", len(bad)-most))
}

func goroutines(app []load.Record, _ load.Play) (bad []string) {
	for _, r := range app {
		if r.What == load.Closed && r.Value != "" {
			count, _, _ := strings.Cut(r.Value, "\n") // their stacks follow
			bad = append(bad, "the closed client left goroutines behind: "+count)
		}
	}
	return bad
}

// who names a call.
func who(p load.Play, r load.Record) string {
	return fmt.Sprintf("%s's %s of %q %s", r.Worker, r.What, r.Key, when(p, r.Begin))
}

func when(p load.Play, t time.Time) string {
	if d := t.Sub(p.Fault); d < 0 {
		return fmt.Sprintf("%.3fs before the fault", -d.Seconds())
	}
	return fmt.Sprintf("%.3fs after the fault", t.Sub(p.Fault).Seconds())
}
