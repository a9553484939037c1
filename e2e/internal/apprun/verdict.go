package apprun

import (
	"cmp"
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// missed says why the fault did not, or would not, hit a member that the application uses.
type missed string

func (m missed) Error() string { return string(m) }

const endedEarly missed = "the command ended before the fault; it must stay in the foreground and keep using etcd"

// outcome is what was observed in a run.
type outcome struct {
	faultAt, endAt time.Time // faultAt is zero if no fault was injected
	healedAt       time.Time // zero if the run ended during the fault
	leaderless     [][2]time.Time
	missed         missed
	exited         bool // by itself, before the scenario ended
	exitErr        error
	downtime       downtime
	violation      *checkResult // the first failure of the invariant, if any
}

func (o outcome) verdict(maxDowntime time.Duration, strict bool) (status scenario.Status, reason string) {
	mustRecover := maxDowntime > 0 || strict
	switch {
	case o.exitErr != nil && o.faultAt.IsZero():
		return scenario.Failed, fmt.Sprintf("the command failed before the fault: %v", o.exitErr)
	case o.exitErr != nil:
		return scenario.Failed, fmt.Sprintf("the command failed: %v", o.exitErr)
	case o.violation != nil:
		return scenario.Failed, "the invariant failed: " + o.violation.message
	case o.downtime.downAtEnd && mustRecover && o.faultAt.IsZero():
		return scenario.Failed, "the check was failing at the end, although there was no fault: " + string(cmp.Or(o.missed, endedEarly))
	case o.downtime.downAtEnd && mustRecover:
		return scenario.Failed, "the application did not recover: its check was still failing at the end; raise --after if it needs more time"
	case maxDowntime > 0 && o.downtime.total.For > maxDowntime:
		return scenario.Failed, fmt.Sprintf("the downtime exceeds --max-downtime %v", maxDowntime)
	case o.missed != "":
		return scenario.Inconclusive, string(o.missed)
	case o.faultAt.IsZero():
		return scenario.Inconclusive, string(endedEarly)
	case o.exited:
		return scenario.Passed, "the command succeeded"
	case o.downtime.downAtEnd:
		return scenario.Passed, "the command was still running at the end, but its check was failing; add --strict to fail such a run"
	}
	return scenario.Passed, "the command was still running at the end"
}
