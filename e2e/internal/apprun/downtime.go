package apprun

import (
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/e2e/judge"
)

// downtime sums up the checks from the fault on. An outage lasts from the start of a check that failed to the
// end of the next one that passed.
type downtime struct {
	total          judge.Wait
	longestOutage  time.Duration
	slowestPass    time.Duration // shows stalls that are shorter than the check's timeout
	checks, failed int
	downAtEnd      bool
}

func measureDowntime(results []checkResult, fault, end time.Time, leaderless [][2]time.Time) (d downtime) {
	var downSince time.Time
	for _, r := range results {
		if r.end.Before(fault) {
			continue
		}
		d.checks++
		if r.passed {
			d.slowestPass = max(d.slowestPass, r.end.Sub(r.start))
		} else {
			d.failed++
		}
		if !r.passed && downSince.IsZero() {
			downSince = r.start
		} else if r.passed && !downSince.IsZero() {
			d.addOutage(downSince, r.end, leaderless)
			downSince = time.Time{}
		}
	}
	if d.downAtEnd = !downSince.IsZero(); d.downAtEnd {
		d.addOutage(downSince, end, leaderless)
	}
	return d
}

func (d *downtime) addOutage(from, to time.Time, leaderless [][2]time.Time) {
	length := to.Sub(from)
	d.total.For += length
	d.longestOutage = max(d.longestOutage, length)
	for _, period := range leaderless {
		start, end := max(0, period[0].Sub(from)), min(length, period[1].Sub(from))
		d.total.Leaderless += max(0, end-start)
	}
}

func (d downtime) String() string {
	text := fmt.Sprintf("downtime: %s, longest outage %.1f s", d.total, d.longestOutage.Seconds())
	if d.downAtEnd {
		text += ", still down at the end"
	}
	return fmt.Sprintf("%s\nchecks: %d of %d failed, slowest pass %.1f s", text, d.failed, d.checks, d.slowestPass.Seconds())
}
