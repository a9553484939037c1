package judge

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/prober"
)

const (
	// noticeTime is how long an impaired member may still be called healthy. If all are impaired, that lasts for 5 s.
	noticeTime = 7 * time.Second
	// forgiveTime is how long after a fault a member may still be called bad. Its hold-down can last for a minute.
	forgiveTime = 75 * time.Second
)

// transientWarnings are true of any deployment while members cannot be reached, or have no quorum.
var transientWarnings = []prober.Cause{
	"checks_fail", "cannot_connect", "discovery_failed", "leader_not_listed", "members_unreachable", "same_member", "single_endpoint",
}

// falseHealth describes the members whose reported state contradicts what was done to them.
func falseHealth(ours []load.Record, p load.Play, truth habit.Truth) []string {
	wrong := keep(ours, func(r load.Record) bool {
		if r.What != habit.Reported || r.Member == 0 {
			return false
		}
		switch prober.State(r.Value) {
		case prober.Healthy:
			return min(truth.ImpairedFor(r.Member, r.Begin), truth.ImpairedFor(r.Member, r.End)) > noticeTime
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

// falseWarnings describes the warnings that neither the deployment nor a recent fault justifies.
func falseWarnings(ours []load.Record, p load.Play, truth habit.Truth) []string {
	wrong := keep(ours, func(r load.Record) bool {
		cause := prober.Cause(r.Key)
		ofAFault := slices.Contains(transientWarnings, cause) && !truth.Calm(during(r), forgiveTime)
		return r.What == habit.Warned && !ofAFault && !slices.Contains(truth.Warnings, cause)
	})
	return firstOfEach(wrong, func(r load.Record) string { return r.Key }, func(r load.Record) string {
		return fmt.Sprintf("the warning %s was false %s: %s", r.Key, when(p, r.End), r.Value)
	})
}
