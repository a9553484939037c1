package prober

import "time"

// Usage is how much a user depends on a member at the moment. Checks cost etcd CPU, so they follow it.
type Usage int

const (
	// Unused means that the member carries nothing. It is checked rarely, and at once if another one misses.
	Unused Usage = iota
	// Quiet means that it carries streams, or has had a call lately. It is checked twice a second.
	Quiet
	// Busy means that it gets calls. All members are then checked in every round, as a call can move to any.
	Busy
)

const quietInterval, unusedInterval = 500 * time.Millisecond, 20 * time.Second

// useState says whether checks follow use. They do unless a user of the prober does not report its own.
type useState struct {
	followed bool
	highest  Usage // Of all members.
	observed bool  // The snapshots have had a reader lately, see interest.go.
	lastRead time.Time
}

// setUse takes the highest use of each member among the prober's users.
func (m *machine) setUse(now time.Time, followed bool, reported func(Endpoint) Usage) {
	m.use.followed = followed
	for _, mem := range m.members {
		mem.reportedUse = reported(mem.endpoint)
	}
	m.applyUse(now)
}

// applyUse works out how much depends on each member, and wakes the prober if that has risen.
func (m *machine) applyUse(now time.Time) {
	least := Unused
	if m.use.observed {
		least = Quiet
	}
	m.use.highest = least
	for _, mem := range m.members {
		m.use.highest = max(m.use.highest, mem.reportedUse)
	}
	woke := false
	for _, mem := range m.members {
		use := max(mem.reportedUse, least)
		if !m.use.followed || m.use.highest == Busy {
			use = Busy
		}
		if use > mem.use {
			m.schedule.hurry()
		}
		if mem.use == Unused && use > Unused {
			mem.outdated = now.Sub(mem.checks.lastSuccess) > quietInterval
			woke = woke || mem.outdated
		}
		mem.use = use
	}
	if woke && m.round == nil && m.allIsWell() && m.isResting(now) {
		m.startRound(now) // A write may be waiting, and only misses need a distance between rounds.
	}
	m.stale = true
}

// useInterval is the time between checks for a use, or zero for every round. A higher stall tolerance
// lengthens that for streams in proportion. It does not for calls, which are to avoid a member early, or for a reader.
func (m *machine) useInterval(use Usage) time.Duration {
	switch {
	case !m.use.followed || use == Busy:
		return 0
	case use == Unused:
		return unusedInterval
	case m.use.observed:
		return quietInterval
	}
	scaled := time.Duration(float64(quietInterval) * float64(m.ejections.tolerance) / float64(DefaultStallTolerance))
	return min(max(quietInterval, scaled), unusedInterval)
}

// isSpared reports whether a member's latest check stands for the round that starts now, because little depends on it.
func (m *machine) isSpared(now time.Time, mem *member) bool {
	latest := mem.checks.lastSuccess
	switch {
	case m.needsAllMembers(now), mem.lapsed, mem.shim.vouches(now):
		return false
	case mem.health.state == Unhealthy:
		latest = mem.checks.lastSent
	case !mem.rtt.lateSince.IsZero():
		return false // Only the next answer tells a stall from a member that has become slower.
	}
	return now.Sub(latest) < m.useInterval(mem.use)-roundInterval/2
}

// reusesCheck reports whether a round waits for the check in flight instead of sending another. Without calls, or with a shim, a
// member that answers late is good enough, and more checks from a whole fleet would only make it slower.
func (m *machine) reusesCheck(now time.Time, mem *member) bool {
	return (m.useInterval(mem.use) > 0 || mem.shim.present(now)) && mem.checks.inFlight()
}

// needsAllMembers reports whether there is a question that only a comparison of all members can answer.
func (m *machine) needsAllMembers(now time.Time) bool {
	disagrees := func(mem *member) bool { return m.find(mem.disagrees) != nil }
	lacksWitness := m.anyVoter(isSuspect) && !m.anyShimVouches(now)
	return !m.quorum.holds || m.abstains || lacksWitness || m.find(disagrees) != nil
}

func isSuspect(mem *member) bool { return mem.health.state == Suspect }

// restInterval is how long the next round can wait while all is well.
func (m *machine) restInterval() time.Duration {
	if !m.allIsWell() {
		return 0
	}
	return m.useInterval(m.use.highest)
}

func (m *machine) allIsWell() bool {
	return m.quorum.holds && !m.anyVoter(func(mem *member) bool { return mem.health.state != Healthy })
}

// isResting reports whether a write could go to a member that was lost unnoticed.
func (m *machine) isResting(now time.Time) bool {
	return m.quorum.holds && m.anyVoter(func(mem *member) bool { return m.holdsWrites(now, mem) })
}

// holdsWrites reports whether a member would get writes on the strength of an old check.
func (m *machine) holdsWrites(now time.Time, mem *member) bool {
	healthyLeader := func(mem *member) bool { return m.leads(mem) && mem.state() == Healthy }
	getsWrites := healthyLeader(mem) || mem.state() == Healthy && !m.anyVoter(healthyLeader)
	current := mem.use > Unused && !mem.outdated || mem.shim.vouches(now)
	return m.use.followed && getsWrites && !current
}
