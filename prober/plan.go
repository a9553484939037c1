package prober

import "time"

// checkCause is why a member gets a quorum check in a round.
type checkCause string

const (
	noCheck checkCause = ""
	// checkRoutine is for a member that no shim vouches for. Its round waits for it.
	checkRoutine checkCause = "routine"
	// checkConfirm follows when a shim ceases to vouch. That is the miss of that round, which does not wait.
	checkConfirm checkCause = "confirm"
	// checkRemeasure corrects a high estimate of the RTT.
	checkRemeasure checkCause = "remeasure"
)

// planCheck says whether a member gets a quorum check in the round that starts now, and why.
func (m *machine) planCheck(now time.Time, mem *member) checkCause {
	switch {
	case mem.shim.vouches(now) && m.remeasures(now, mem):
		return checkRemeasure
	case mem.shim.vouches(now):
		return noCheck
	case mem.facts.learner:
		return planLearnerCheck(now, mem)
	case mem.lapsed:
		return checkConfirm
	case m.isStarting(mem) && mem.checks.inFlight():
		return noCheck
	}
	return checkRoutine
}

// planLearnerCheck spares a learner, whose refusals count as failed requests in etcd's standard alerts. Status shows
// its promotion; only where that is refused does an occasional check have to.
func planLearnerCheck(now time.Time, mem *member) checkCause {
	if mem.status.refusal != "" && now.Sub(mem.checks.lastSent) >= statusInterval {
		return checkRoutine
	}
	return noCheck
}

// isStarting reports whether we have seen neither a quorum nor the member's RTT. Checks then go out one at a time, because
// the cause may be that hundreds of clients are starting together.
func (m *machine) isStarting(mem *member) bool { return !m.quorum.holds && !mem.rtt.known() }

// remeasures reports whether the RTT of a member in use is to be corrected. That can wait while streams are moving.
func (m *machine) remeasures(now time.Time, mem *member) bool {
	used := !m.use.followed || mem.use > Unused
	return used && !m.anyVoter(isSuspect) && mem.rtt.needsRemeasuring(now.Sub(mem.checks.lastSent))
}
