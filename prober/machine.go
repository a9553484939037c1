package prober

import (
	"slices"
	"time"
)

// machine makes all of the prober's decisions. Call setEndpoints or handle, and then advance.
type machine struct {
	members    []*member // In the order of their endpoints.
	lastSerial serial

	round      *round // Nil between rounds.
	schedule   schedule
	quorum     quorumState
	ejections  ejectionPolicy
	leader     leaderTracker
	roster     roster
	use        useState
	lag        lagState
	slowChecks bool                     // See Config.
	abstains   bool                     // The evidence conflicts, and there is no majority to follow.
	warnings   map[Cause]pendingWarning // Never changed in place.

	pending output    // What has come up since the last call of advance.
	stale   bool      // The snapshot may have changed.
	emitted *Snapshot // The latest one that advance returned.
}

func newMachine(now time.Time, c Config) *machine {
	return &machine{
		quorum:     quorumState{lastSeen: now, lastCounted: now},
		ejections:  ejectionPolicy{tolerance: c.StallTolerance},
		lag:        lagState{began: now, due: now},
		slowChecks: c.SlowChecks,
		emitted:    &Snapshot{},
	}
}

// setEndpoints replaces the endpoints. Members that remain keep their state, and so does the leader.
func (m *machine) setEndpoints(endpoints []Endpoint) {
	var members []*member
	m.pending.endpoints = make(map[serial]Endpoint)
	for _, e := range endpoints {
		mem := m.find(func(mem *member) bool { return mem.endpoint == e })
		if mem == nil {
			m.lastSerial++
			mem = &member{endpoint: e, serial: m.lastSerial, facts: facts{id: e.Member}, health: health{state: Unknown}, emitted: Unknown}
			mem.shim.address = shimAddresses(e)[0]
		}
		members = append(members, mem)
		m.pending.endpoints[mem.serial] = e
	}
	m.members = members
	m.round = nil // New members would miss it without having been asked.
	m.schedule.hurry()
	m.stale = true
}

// fork returns a copy for another I/O loop, in which no RPC is in flight and no shim is connected.
func (m *machine) fork() *machine {
	forked := *m
	forked.members, forked.round, forked.pending = nil, nil, output{}
	for _, mem := range m.members {
		copied := *mem
		copied.status.inFlight, copied.slow.inFlight, copied.rtt.connected = false, false, false
		copied.checks.lastAnswered = copied.checks.lastSent
		copied.shim.vouchesUntil = time.Time{}
		forked.members = append(forked.members, &copied)
	}
	return &forked
}

// handle takes in an event.
func (m *machine) handle(now time.Time, from serial, e event) {
	mem := m.find(func(mem *member) bool { return mem.serial == from })
	if mem == nil {
		return
	}
	before := mem.facts.id
	switch e := e.(type) {
	case checkResult:
		m.onCheckResult(now, mem, e)
	case heartbeat:
		m.onHeartbeat(now, mem, e)
	case shimClosed:
		mem.shim.vouchesUntil = time.Time{} // Checks take over without a miss.
	case statusResult:
		m.onStatus(now, mem, e)
	case listResult:
		m.roster.update(e.roster, mem.facts.cluster)
	case identityResult:
		m.onIdentity(now, mem, e)
	case pingResult:
		mem.ping.unanswered, m.stale = !e.answered, true
		if e.answered {
			mem.lastAnswer = now
		}
	case slowCheckResult:
		mem.slow.record(now, e)
		m.stale = true
	}
	if differ(before, mem.facts.id) {
		mem.idChanges.add(now)
	}
}

func (m *machine) onCheckResult(now time.Time, mem *member, result checkResult) {
	late := m.reusesCheck(now, mem) && now.Sub(result.sent) > m.checkDeadline(now, mem)
	if m.round != nil && m.awaitsCatchUp(now) {
		m.round.extend(mem, now)
	}
	inTime := m.round != nil && m.round.record(now, mem, result, late)
	inTime = inTime || now.Sub(result.sent) <= minCheckDeadline // Also if no round has waited for it.
	mem.checks.record(now, result)
	mem.facts.onCheck(result, mem.shim.present(now))
	if result.err != nil {
		return
	}
	mem.lastAnswer, mem.outdated = now, false
	m.stale = m.stale || m.emitted.Resting || mem.emittedOutdated
	mem.rtt.record(now, answer{
		sent: result.sent, inTime: inTime, hasShim: mem.shim.present(now), peerPassed: m.quorum.countedSince(result.sent),
	})
	if mem.shim.vouches(now) {
		mem.rtt.correct(now.Sub(result.sent))
	}
	mem.claim.renew(now, result.sent, result.report)
	m.onPassedCheck(now, mem, result.report.Term)
	m.lookUpStatus(now, mem, result.report.Term)
}

func (m *machine) onHeartbeat(now time.Time, mem *member, beat heartbeat) {
	mem.shim.address = beat.shim
	if !m.acceptsHeartbeat(now, mem, beat) {
		return
	}
	before := mem.facts
	m.stale = m.stale || m.emitted.Resting || mem.emittedOutdated // Writes or a reader may be waiting.
	mem.facts.onHeartbeat(beat.report)
	mem.shim.record(now, beat)
	if mem.facts != before {
		m.schedule.hurry()
	}
	if beat.report.Quorum {
		mem.outdated = false
		claimed := beat.report
		if claimed.Leader == 0 {
			claimed.Term = 0 // A shim that cannot read the status repeats the last term that it knew.
		}
		mem.claim.renew(now, now.Add(-heartbeatLag), claimed)
		m.onLeaderReport(now, mem, beat.report.Leader, beat.report.Term)
		m.lookUpStatus(now, mem, 0)
	}
}

func (m *machine) onStatus(now time.Time, mem *member, result statusResult) {
	mem.status.record(now, result)
	mem.facts.onStatus(result)
	mem.claim.record(now, mem.claim.passed, result.report)
	m.onLeaderReport(now, mem, result.report.Leader, result.report.Term)
	if m.hasRivals() { // No write may go to the wrong cluster until the next round.
		m.resolveConflicts(now)
		m.updateExclusions(now)
	}
	m.stale = true
}

// advance starts and finishes rounds as they are due, and returns everything that has come up since its last call.
func (m *machine) advance(now time.Time) output {
	m.expireInterest(now)
	m.noteLag(now)
	m.admitFirstMajority(now)
	var wakeAt time.Time
	if m.awaitsCatchUp(now) {
		wakeAt = m.lag.catchUpUntil
	} else {
		wakeAt = m.advanceRounds(now)
	}
	out := m.pending
	m.lag.due = now.Add(max(wakeAt.Sub(now), 0))
	out.wakeAt, out.yields = wakeAt, m.mayBeginCatchUp(now)
	if m.stale {
		m.emitSnapshot(now, &out)
	}
	m.pending, m.stale = output{}, false
	return out
}

// advanceRounds returns when it has to be called again.
func (m *machine) advanceRounds(now time.Time) time.Time {
	if m.round == nil && !now.Before(m.nextRoundAt()) {
		m.startRound(now)
	}
	if m.round != nil && !now.Before(m.round.end()) {
		m.finishRound(now)
	}
	if m.round != nil {
		return m.round.end()
	}
	return m.nextRoundAt()
}

func (m *machine) send(now time.Time, mem *member, req request) {
	req.member, req.sent = mem.serial, now
	m.pending.requests = append(m.pending.requests, req)
}

// find returns the first member that matches, or nil.
func (m *machine) find(matches func(*member) bool) *member {
	if i := slices.IndexFunc(m.members, matches); i >= 0 {
		return m.members[i]
	}
	return nil
}

// anyVoter reports whether a member that takes part in rounds matches.
func (m *machine) anyVoter(matches func(*member) bool) bool {
	return slices.ContainsFunc(m.members, func(mem *member) bool { return mem.isVoter() && matches(mem) })
}
