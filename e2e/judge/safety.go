package judge

import (
	"fmt"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/e2e/load"
)

// Safety checks the properties that must hold under any fault: watches deliver every change once and in order, reads
// and writes are linearizable, no write is applied twice, no lock has two holders, and a closed client leaks no
// goroutine. It returns a message for each violation, but only counts those after the first ten of each check.
//
// A lost lease is not a violation, because no client can keep its leases through some faults. [Sum] counts lost leases.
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
