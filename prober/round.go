package prober

import "time"

const (
	roundInterval    = 250 * time.Millisecond // Between the starts of two rounds while all is well.
	minRoundInterval = 80 * time.Millisecond  // The same while a member is suspect.
	maxRoundInterval = time.Second

	// rttsPerRound spaces the checks of a cluster whose members are far apart. etcd logs a warning for every read that
	// takes more than 100 ms.
	rttsPerRound = 10
	// outageBackoffDivisor makes the interval that fraction of an outage's duration.
	outageBackoffDivisor = 8
	// outageResetAfter is how long an outage lasts before what we knew about the members is discarded.
	outageResetAfter = 5 * time.Second
	// After an outage of at least minNetworkOutage, connections take as long again to return, up to maxReconnectGrace.
	minNetworkOutage, maxReconnectGrace = time.Second, 5 * time.Second
)

// round is one evaluation of all members at the same moment.
type round struct {
	started   time.Time
	deadlines map[serial]time.Time // The members whose answer the round still waits for.
	passed    map[serial]bool
	late      map[serial]bool // The members that pass with an earlier round's check, which speaks against no other.
	spared    map[serial]bool // The members that pass without a check, see isSpared.
}

// end is when the last deadline expires.
func (r *round) end() time.Time {
	end := r.started
	for _, deadline := range r.deadlines {
		if deadline.After(end) {
			end = deadline
		}
	}
	return end
}

// extend lets a member's answer count although its deadline may have passed.
func (r *round) extend(mem *member, until time.Time) {
	if deadline, awaited := r.deadlines[mem.serial]; awaited && deadline.Before(until) {
		r.deadlines[mem.serial] = until
	}
}

// record takes in the result of a check, and reports whether the member passed the round with it in time. Only the member's
// newest check counts: an older one says nothing about this moment.
func (r *round) record(now time.Time, mem *member, result checkResult, late bool) (inTime bool) {
	if !result.sent.Equal(mem.checks.lastSent) {
		return false
	}
	deadline := r.deadlines[mem.serial]
	delete(r.deadlines, mem.serial)
	if result.err != nil || now.After(deadline) {
		return false
	}
	if late {
		r.late[mem.serial] = true
		return false
	}
	r.passed[mem.serial] = true
	return true
}

// schedule says when rounds start.
type schedule struct {
	lastStart time.Time
	interval  time.Duration
}

// hurry starts the next round as early as possible.
func (s *schedule) hurry() { s.interval = 0 }

// quorumState says whether the cluster, as far as we can see it, has a quorum.
type quorumState struct {
	holds          bool
	lastSeen       time.Time
	lastCounted    time.Time // The start of the latest round that somebody passed.
	lastUncounted  time.Time // The start of the latest round that nobody passed.
	lost, regained time.Time // The bounds of the latest outage that was longer than minNetworkOutage.
}

func (q *quorumState) seen(at time.Time) {
	if q.outage(at) > minNetworkOutage {
		q.lost, q.regained = q.lastSeen, at
	}
	q.holds, q.lastSeen = true, at
}

// outage is how long there has been no quorum.
func (q quorumState) outage(now time.Time) time.Duration {
	if q.holds {
		return 0
	}
	return now.Sub(q.lastSeen)
}

// countedSince reports whether somebody passed every round from that time on.
func (q quorumState) countedSince(t time.Time) bool { return t.After(q.lastUncounted) }

// nextRoundAt is when the interval is over, or as soon as a shim stops vouching for its member. Rounds keep their
// minimum distance, because the number of misses stands for a duration.
func (m *machine) nextRoundAt() time.Time {
	wait := m.schedule.interval
	for _, mem := range m.members {
		if lapse := mem.shim.vouchesUntil.Sub(m.schedule.lastStart); lapse > 0 {
			wait = min(wait, lapse)
		}
	}
	return m.schedule.lastStart.Add(max(wait, minRoundInterval))
}

// nextInterval is short while a verdict is pending, and long where checks are expensive or futile.
func (m *machine) nextInterval(now time.Time) time.Duration {
	if m.anyVoter(isSuspect) {
		return minRoundInterval
	}
	interval := rttsPerRound * m.clusterRTT(now)
	if !m.quorum.holds {
		interval = m.quorum.outage(now) / outageBackoffDivisor
	}
	return max(min(max(interval, roundInterval), maxRoundInterval), m.restInterval())
}

func (m *machine) startRound(now time.Time) {
	m.round = &round{
		started: now, deadlines: make(map[serial]time.Time),
		passed: make(map[serial]bool), late: make(map[serial]bool), spared: make(map[serial]bool),
	}
	m.schedule.lastStart = now
	if m.use.followed && m.quorum.holds { // The time without checks is no part of an outage.
		m.quorum.lastSeen = now.Add(-min(now.Sub(m.quorum.lastSeen), roundInterval))
	}
	for _, mem := range m.members {
		m.round.passed[mem.serial] = mem.shim.vouches(now)
		mem.lapsed = mem.shim.lapsedSince(now, mem.checks.lastSent)
		if m.isSpared(now, mem) {
			m.round.spared[mem.serial] = !mem.checks.lastSuccess.IsZero()
			continue
		}
		cause, deadline := m.planCheck(now, mem), m.checkDeadline(now, mem)
		if cause == checkRoutine && m.reusesCheck(now, mem) {
			m.round.deadlines[mem.serial] = now.Add(deadline)
			continue
		}
		if cause != noCheck {
			mem.checks.lastSent = now
			m.send(now, mem, request{rpc: rpcCheck, timeout: m.checkTimeout(now, mem, deadline), cause: cause})
		}
		if cause == checkRoutine {
			m.round.deadlines[mem.serial] = mem.checks.lastSent.Add(deadline)
		}
	}
}

func (m *machine) finishRound(now time.Time) {
	r := m.round
	m.round, m.stale = nil, true
	for _, mem := range m.members {
		mem.rtt.commitSample()
		if _, unanswered := r.deadlines[mem.serial]; unanswered {
			mem.checks.expire()
		}
	}
	m.updateClaims(now, r)
	m.resolveConflicts(now)
	m.shareLeader()
	m.updateExclusions(now)

	// A round counts only if a member passed it at this very moment. An earlier check, or a heartbeat that came during the round,
	// speaks for a member but never against others. Nor does a heartbeat that its shim has taken back meanwhile.
	counts := m.anyVoter(func(mem *member) bool {
		return r.passed[mem.serial] && (mem.shim.quorum || !mem.shim.lapsedSince(now, r.started))
	})
	passes := func(mem *member) bool { return m.passes(now, r, mem) }
	m.updateQuorum(r, counts, passes)
	if !m.abstains {
		m.updateHealth(now, counts, passes)
	}
	for _, mem := range m.members {
		mem.missedAlone = !counts && len(r.spared) > 0 && !passes(mem)
		mem.outdated = mem.outdated && mem.health.state == Healthy
	}
	m.forgetHealthAfterOutage(now)
	m.expireLeader(now)

	m.lookUpLearners(now)
	m.lookUpMembers(now)
	m.lookUpIdentities(now, passes)
	m.pingSilentMembers(now)
	m.checkSlowly(now)
	m.updateWarnings(now)
	m.schedule.interval = m.nextInterval(now)
	if !m.quorum.holds && len(r.spared) > 0 {
		m.schedule.hurry() // The members that were spared have to show whether it is an outage.
	}
}

// passes reports whether a round or any other evidence speaks for a member.
func (m *machine) passes(now time.Time, r *round, mem *member) bool {
	answered := r.passed[mem.serial] || r.late[mem.serial]
	return answered || mem.shim.vouches(now) || r.spared[mem.serial]
}

// admitFirstMajority lets a new client's writes begin before a host that is down has missed the first round.
// Users that place whole connections wait for the round, or those would stay away from a preferred member that is slower.
func (m *machine) admitFirstMajority(now time.Time) {
	passed := func(mem *member) bool { return m.round.passed[mem.serial] && m.find(mem.disagrees) == nil }
	awaitsQuorum := m.round != nil && !m.quorum.holds
	if !m.use.followed || !awaitsQuorum || !m.isMajority(passed) {
		return
	}
	for _, mem := range m.members {
		if !passed(mem) || !mem.health.since.IsZero() {
			continue
		}
		mem.health.pass(now, true)
		m.stale = true
		if m.leads(mem) {
			m.restoreQuorum(now)
		}
	}
}

// updateQuorum sees a quorum in a round that counts. Older evidence is enough only while no member has newly failed,
// because that could be the start of an election.
func (m *machine) updateQuorum(r *round, counts bool, passes func(*member) bool) {
	newlyFails := func(mem *member) bool { return mem.health.state != Unhealthy && !passes(mem) }
	if counts {
		m.quorum.lastCounted = r.started
	} else {
		m.quorum.holds, m.quorum.lastUncounted = false, r.started
	}
	if counts || m.anyVoter(passes) && !m.anyVoter(newlyFails) {
		m.quorum.seen(r.started)
	}
}

// updateHealth applies the round to each member. A miss is held against a member only in a round that counts.
func (m *machine) updateHealth(now time.Time, counts bool, passes func(*member) bool) {
	othersUsable := m.anyVoter(func(mem *member) bool { return passes(mem) && mem.isUsable() })
	for _, mem := range m.members {
		switch {
		case passes(mem):
			mem.health.pass(now, othersUsable)
		case counts && mem.isVoter():
			mem.health.miss(now, m.missWeight(now, mem))
			m.ejections.apply(now, &mem.health)
		}
	}
}

// mayBeReconnecting reports whether a member has not answered since an outage that has just ended under the
// same leader. That was probably this host's network, and TCP's backoff brings the members back one by one.
func (m *machine) mayBeReconnecting(now time.Time, mem *member) bool {
	q := m.quorum
	sameLeader := m.leader.current.Since.Before(q.lost) && !m.leader.confirmed.Before(q.regained)
	silent := mem.lastAnswer.Before(q.regained)
	return sameLeader && silent && now.Sub(q.regained) < min(q.regained.Sub(q.lost), maxReconnectGrace)
}

// missWeight says how much a member's miss in this round counts.
func (m *machine) missWeight(now time.Time, mem *member) missWeight {
	switch {
	case m.leader.excusesDelay(m.schedule.lastStart, mem.facts.id), m.mayBeReconnecting(now, mem):
		return missExcused
	case mem.lapsed && !mem.shim.quorum:
		return missReported
	case mem.lapsed, mem.missedAlone:
		return missRepeated
	}
	return missPlain
}

// forgetHealthAfterOutage makes members unknown in a long outage: one that was lost before it may lead after it.
func (m *machine) forgetHealthAfterOutage(now time.Time) {
	if m.quorum.outage(now) <= outageResetAfter {
		return
	}
	for _, mem := range m.members {
		if !mem.isExcluded() {
			mem.health.reset(m.quorum.lastSeen.Add(outageResetAfter))
		}
	}
}
