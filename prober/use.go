package prober

import "time"

// Usage is how much a user depends on a member at the moment. Checks cost etcd CPU, so they follow it.
type Usage int

const (
	// Unused means that the member carries nothing. It is checked rarely, and at once if another one misses.
	Unused Usage = iota
	// Quiet means that it carries streams, or has had a call lately. It is checked twice a second.
	Quiet
	// Busy means that it gets calls. It is checked in every round.
	Busy
)

const quietInterval, unusedInterval = 500 * time.Millisecond, 20 * time.Second

// useState says whether checks follow use. They do unless a user of the prober does not report its own.
type useState struct {
	followed bool
	highest  Usage     // Of all members.
	woke     time.Time // When that last ceased to be Unused.
}

// setUse takes the highest use of each member among the prober's users.
func (m *machine) setUse(now time.Time, followed bool, useOf func(Endpoint) Usage) {
	highest := Unused
	for _, mem := range m.members {
		use := useOf(mem.endpoint)
		if use > mem.use || m.use.followed && !followed {
			m.schedule.hurry()
		}
		mem.use, highest = use, max(highest, use)
	}
	if m.use.highest == Unused && highest > Unused {
		m.use.woke = now
	}
	m.use.followed, m.use.highest, m.stale = followed, highest, true
}

// useOf counts a member that is avoided as busy while there are calls that could go to it.
func (m *machine) useOf(mem *member) Usage {
	if !m.use.followed || (m.use.highest == Busy && mem.health.state != Healthy) {
		return Busy
	}
	return mem.use
}

// useInterval is the time between checks for a use, or zero for every round. A higher stall tolerance
// lengthens that for streams in proportion. It does not for calls, which are to avoid a member early.
func (m *machine) useInterval(use Usage) time.Duration {
	switch {
	case !m.use.followed || use == Busy:
		return 0
	case use == Unused:
		return unusedInterval
	}
	scaled := time.Duration(float64(quietInterval) * float64(m.ejections.tolerance) / float64(DefaultStallTolerance))
	return min(max(quietInterval, scaled), unusedInterval)
}

// isSpared reports whether a member's latest check stands for the round that starts now, because little depends on it.
func (m *machine) isSpared(now time.Time, mem *member) bool {
	latest := mem.checks.lastSuccess
	switch {
	case mem.shim.trusted(now) || m.needsAllMembers(now):
		return false
	case mem.health.state == Unhealthy:
		latest = mem.checks.lastSent
	case !mem.rtt.lateSince.IsZero():
		return false // Only the next answer tells a stall from a member that has become slower.
	}
	// A shim that has fallen silent is news, because its host may be gone.
	outdated := latest.Before(m.use.woke) || mem.shim.fellSilentAfter(now, latest)
	return !outdated && now.Sub(latest) < m.useInterval(m.useOf(mem))-roundInterval/2
}

// needsAllMembers reports whether there is a question that only a comparison of all members can answer.
func (m *machine) needsAllMembers(now time.Time) bool {
	disagrees := func(mem *member) bool { return m.find(mem.disagrees) != nil }
	lacksWitness := m.anyVoter(isSuspect) && !m.anyShimVouches(now)
	return !m.quorum.holds || m.abstains || lacksWitness || m.find(disagrees) != nil
}

func isSuspect(mem *member) bool { return mem.health.state == Suspect }

func (m *machine) anyShimVouches(now time.Time) bool {
	return m.anyVoter(func(mem *member) bool { return mem.shim.vouches(now) })
}

// defersVerdict reports whether a member that only its shim speaks against can stay suspect. There is
// nothing to move, so most clients of a fleet need not confirm the report, or look the member up.
func (m *machine) defersVerdict(now time.Time, mem *member) bool {
	longSuspect := isSuspect(mem) && now.Sub(mem.health.since) >= unusedInterval
	return m.useOf(mem) == Unused && mem.shim.trusted(now) && !longSuspect
}

// restInterval is how long the next round can wait while all is well.
func (m *machine) restInterval() time.Duration {
	if !m.quorum.holds || m.anyVoter(func(mem *member) bool { return mem.health.state != Healthy }) {
		return 0
	}
	return m.useInterval(m.use.highest)
}

// isResting reports whether the leader may have changed unnoticed, because no member was in use.
func (m *machine) isResting(now time.Time) bool {
	unconfirmed := m.use.highest == Unused || m.leader.confirmed.Before(m.use.woke)
	return m.use.followed && unconfirmed && m.leader.current.ID != 0 && !m.anyShimVouches(now)
}
