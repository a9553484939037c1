package prober

import "time"

// checkCause is why a member gets a quorum check in a round.
type checkCause string

const (
	noCheck checkCause = ""
	// checkRoutine is for a member that has no trusted shim and no credit.
	checkRoutine checkCause = "routine"
	// checkWitness is for a member with credit, so that the round can count against another member.
	checkWitness checkCause = "witness"
	// checkRenew extends the credit that outweighs a shim before it runs out, so that a slow answer causes no miss.
	checkRenew checkCause = "renew"
	// checkConfirm verifies a shim's report, because no member is ejected on a shim's word alone.
	checkConfirm checkCause = "confirm"
	// checkOutage finds out whether the quorum is lost, or only the shims.
	checkOutage checkCause = "outage"
	// checkEjected finds a member that has recovered although its shim does not say so.
	checkEjected checkCause = "ejected"
	// checkRemeasure corrects a high estimate of the RTT.
	checkRemeasure checkCause = "remeasure"
)

const (
	// recheckHeartbeats is the number of heartbeat intervals between checks that only second-guess a shim. The interval
	// grows with the number of clients, which bounds their combined load.
	recheckHeartbeats = 10
	// maxElectionTime is how long we believe shims that all report a lost quorum. Clients send no checks in an ordinary
	// election, but shims can all be wrong, as when their certificates expire.
	maxElectionTime = 3500 * time.Millisecond
	// renewOverrideAfter leaves a renewal the time for a slow answer.
	renewOverrideAfter = overrideCredit - maxCheckDeadline
	// confirmAhead is how many misses before an ejection the confirming check starts, so that it adds no delay.
	confirmAhead = 2
)

// isAwaited reports whether the round that starts such a check waits for it. The others take effect through credit.
func (c checkCause) isAwaited() bool {
	return c == checkRoutine || c == checkWitness || c == checkOutage
}

// planCheck says whether a member gets a quorum check in the round that starts now, and why.
func (m *machine) planCheck(now time.Time, mem *member) checkCause {
	switch {
	case mem.shim.vouches(now) && m.remeasures(now, mem):
		return checkRemeasure
	case mem.shim.vouches(now):
		return noCheck
	case mem.facts.learner:
		return planLearnerCheck(now, mem)
	case mem.shim.trusted(now):
		return m.planShimCheck(now, mem)
	}
	return m.planDirectCheck(now, mem)
}

// planLearnerCheck spares a learner, whose refusals count as failed requests in etcd's standard alerts. Status shows
// its promotion; only where that is refused does an occasional check have to.
func planLearnerCheck(now time.Time, mem *member) checkCause {
	if mem.status.refusal != "" && now.Sub(mem.checks.lastSent) >= statusInterval {
		return checkRoutine
	}
	return noCheck
}

// planDirectCheck is for a member that only our own checks can speak for.
func (m *machine) planDirectCheck(now time.Time, mem *member) checkCause {
	switch {
	case mem.health.state == Unhealthy && mem.shim.present(now) && now.Sub(mem.checks.lastSent) < overrideCredit:
		return noCheck
	case m.isStarting(mem) && mem.checks.inFlight():
		return noCheck
	case !m.hasCredit(now, mem), mem.outdated:
		return checkRoutine
	case m.needsWitness(now):
		return checkWitness
	case now.Sub(mem.checks.lastSent) >= renewOverrideAfter:
		return checkRenew
	}
	return noCheck
}

// isStarting reports whether we have seen neither a quorum nor the member's RTT. Checks then go out one at a time, because
// the cause may be that hundreds of clients are starting together.
func (m *machine) isStarting(mem *member) bool { return !m.quorum.holds && !mem.rtt.known() }

// needsWitness reports whether a member is about to be judged while no heartbeat can make the round count.
func (m *machine) needsWitness(now time.Time) bool {
	inQuestion := func(mem *member) bool {
		return mem.health.state != Unhealthy && !m.hasCredit(now, mem) && !m.isSpared(now, mem)
	}
	return m.anyVoter(inQuestion) && !m.anyShimVouches(now)
}

// planShimCheck is for a member whose trusted shim reports no quorum, or has fallen silent.
func (m *machine) planShimCheck(now time.Time, mem *member) checkCause {
	recheckDue := now.Sub(mem.checks.lastSent) >= recheckHeartbeats*mem.shim.interval
	switch {
	case !m.quorum.holds:
		if recheckDue && m.doubtsOutage(now, mem) {
			return checkOutage
		}
	case mem.health.state == Unhealthy:
		if recheckDue {
			return checkEjected
		}
	case m.ejections.missesLeft(mem.health) <= confirmAhead, m.silenceDelaysWrites(now, mem):
		if recheckDue || mem.checks.lastSent.Before(mem.shim.vouchesUntil) {
			return checkConfirm
		}
	}
	return noCheck
}

// silenceDelaysWrites reports whether calls may be waiting for a leader against which only a missing heartbeat speaks.
func (m *machine) silenceDelaysWrites(now time.Time, mem *member) bool {
	return m.use.highest == Busy && m.leads(mem) && mem.shim.silent(now)
}

// doubtsOutage reports whether a shim might fail to tell us that its member has a quorum again. With two
// endpoints, one lost member and one wrong shim are enough to look like an election.
func (m *machine) doubtsOutage(now time.Time, mem *member) bool {
	return mem.shim.silent(now) || m.quorum.outage(now) > maxElectionTime || len(m.members) <= 2
}

// awaitsConfirmation reports whether this round could eject a member whose confirming check is still in flight.
func (m *machine) awaitsConfirmation(now time.Time, mem *member) bool {
	deciding := mem.health.state != Unhealthy && m.ejections.missesLeft(mem.health) <= 1
	return deciding && mem.checks.inFlight() && !mem.shim.vouches(now)
}

// remeasures reports whether the RTT of a member in use is to be corrected. That can wait while streams are moving.
func (m *machine) remeasures(now time.Time, mem *member) bool {
	used := !m.use.followed || mem.use > Unused
	return used && !m.anyVoter(isSuspect) && mem.rtt.needsRemeasuring(now.Sub(mem.checks.lastSent))
}
