package prober

import "time"

// interestLasts is how long all members are checked for someone who has read their states. It spans the usual
// intervals of monitoring, so that only the first question finds old knowledge.
const interestLasts = 3 * time.Minute

// noteInterest takes in that someone reads the states.
func (m *machine) noteInterest(now time.Time) {
	m.use.lastRead = now
	if m.use.observed {
		return
	}
	for _, mem := range m.members {
		if m.isCheckedRarely(mem) {
			mem.outdated = now.Sub(mem.checks.lastSuccess) > quietInterval
			m.schedule.hurry()
		}
	}
	m.use.observed = true
	m.applyUse(now)
}

func (m *machine) expireInterest(now time.Time) {
	if m.use.observed && now.Sub(m.use.lastRead) >= interestLasts {
		m.use.observed = false
		m.applyUse(now)
	}
}

func (m *machine) isCheckedRarely(mem *member) bool { return m.useInterval(mem.use) > quietInterval }

// isOutdated reports whether a member's state rests on a check that can be seconds old.
func (m *machine) isOutdated(now time.Time, mem *member) bool {
	switch {
	case mem.health.state == Unknown || !mem.isVoter():
		return false
	case mem.emittedOutdated && m.isBeingJudged(mem):
		return true
	case mem.shim.vouches(now):
		return false
	}
	return mem.outdated || m.isCheckedRarely(mem)
}

// isBeingJudged reports whether a passed check has yet to take effect: a member is readmitted when the round ends, and
// a new leader is named by Status.
func (m *machine) isBeingJudged(mem *member) bool {
	asksForLeader := mem.status.inFlight && mem.claim.term > m.leader.current.Term
	return asksForLeader || m.round != nil && mem.health.state != Healthy
}
