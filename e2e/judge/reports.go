package judge

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/prober"
)

// forgiveTime is how long after a fault a member may still be called bad. Its hold-down can last for a minute.
const forgiveTime = 75 * time.Second

// noticeTime is how long an impaired member may still be called healthy at a moment.
func noticeTime(truth habit.Truth, at time.Time) time.Duration {
	const (
		election   = 4 * time.Second // No other member may pass a check before it is over.
		outage     = 7 * time.Second // A round that nobody passes does not count, and the states last for 5 s.
		roundTrips = 4
	)
	if truth.Members == 1 || truth.ImpairedFor(habit.AllMembers, at) > 0 {
		return outage + roundTrips*truth.RTT
	}
	return election + truth.Timers.ExtraElectionTime() + roundTrips*truth.RTT
}

// falseHealth describes the members whose reported state contradicts what was done to them.
func falseHealth(ours []load.Record, p load.Play, truth habit.Truth) []string {
	wrong := keep(ours, func(r load.Record) bool {
		if r.What != habit.Reported || r.Member == 0 {
			return false
		}
		switch prober.State(r.Value) {
		case prober.Healthy:
			return min(truth.ImpairedFor(r.Member, r.Begin), truth.ImpairedFor(r.Member, r.End)) > noticeTime(truth, r.End)
		case prober.Unhealthy, prober.Excluded:
			return truth.ImpairedFor(r.Member, r.End) == 0 && truth.Calm(during(r), forgiveTime)
		}
		return false
	})
	return firstOfEach(wrong, func(r load.Record) string { return r.Value }, func(r load.Record) string {
		reality := "it had long been fine"
		if impaired := truth.ImpairedFor(r.Member, r.End); impaired > 0 {
			reality = fmt.Sprintf("it had been cut off, frozen or down for %.1f s", impaired.Seconds())
		}
		return fmt.Sprintf("Health called %s %s %s, although %s", r.Key, r.Value, when(p, r.End), reality)
	})
}

// falseWarnings describes the warnings that the deployment does not justify. A recent fault justifies only checks_fail.
func falseWarnings(ours []load.Record, p load.Play, truth habit.Truth) []string {
	wrong := keep(ours, func(r load.Record) bool {
		cause := prober.Cause(r.Key)
		ofAFault := cause == prober.CauseChecksFail && !truth.Calm(during(r), forgiveTime)
		return r.What == habit.Warned && !ofAFault && !slices.Contains(truth.Warnings, cause)
	})
	return firstOfEach(wrong, func(r load.Record) string { return r.Key }, func(r load.Record) string {
		return fmt.Sprintf("the warning %s was false %s: %s", r.Key, when(p, r.End), r.Value)
	})
}
