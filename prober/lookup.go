package prober

import (
	"time"

	"github.com/quorumwise/quorumwise/membership"
)

const (
	// lookupTimeout is for Status and MemberList, and leaves time for a login.
	lookupTimeout = 5 * time.Second
	// statusInterval is how often a member is asked for its alarms where no shim reports them.
	statusInterval = 5 * time.Second
	// leaderPollInterval is how often one member is asked for the leader where checks do not show the term, because the
	// user may not read the key that they ask for.
	leaderPollInterval = 500 * time.Millisecond
	// A failed Status call is repeated after a delay that doubles between these bounds.
	minStatusRetry = 100 * time.Millisecond
	maxStatusRetry = time.Minute
	// The bounds of the time between MemberList calls while a member is unhealthy.
	minListInterval = time.Second
	maxListInterval = 30 * time.Second
	// pingTimeout is also the time between two pings.
	pingTimeout = time.Second
	// slowCheckTimeout is longer than etcd's own default request timeout.
	slowCheckTimeout = 10 * time.Second
)

// statusState is what has come of the Status calls to a member.
type statusState struct {
	inFlight    bool
	lastResult  time.Time
	retryDelay  time.Duration // Zero after a success.
	refusal     string        // Why etcd refused the latest call for lack of a login or role, or empty.
	unknownUser bool
}

func (s *statusState) record(now time.Time, result statusResult) {
	next := statusState{lastResult: now, unknownUser: result.unknownUser}
	switch {
	case result.err == nil:
	case result.loginPending:
		next.retryDelay = doubled(s.retryDelay, minStatusRetry, leaderPollInterval)
	default:
		next.retryDelay = doubled(s.retryDelay, minStatusRetry, maxStatusRetry)
		if membership.IsAuthError(result.err) {
			next.refusal = membership.Explain(result.err)
		}
	}
	*s = next
}

func (s *statusState) mayCall(now time.Time) bool {
	return !s.inFlight && now.Sub(s.lastResult) >= s.retryDelay
}

// statusRefusal is why etcd refuses Status, or empty.
func (m *machine) statusRefusal() string {
	if mem := m.find(func(mem *member) bool { return mem.status.refusal != "" }); mem != nil {
		return mem.status.refusal
	}
	return ""
}

// lookUpStatus asks a member that has just shown a quorum for what neither its checks nor its shim tell us. term is
// that of its check, or zero.
func (m *machine) lookUpStatus(now time.Time, mem *member, term uint64) {
	if mem.status.mayCall(now) && (factsAreStale(now, mem) || m.leaderIsStale(now, mem, term)) {
		m.leader.lastLookup = now
		m.requestStatus(now, mem)
	}
}

// lookUpLearners watches for the promotion of learners, which get no checks.
func (m *machine) lookUpLearners(now time.Time) {
	for _, mem := range m.members {
		if mem.facts.learner && mem.status.mayCall(now) && factsAreStale(now, mem) {
			m.requestStatus(now, mem)
		}
	}
}

func (m *machine) requestStatus(now time.Time, mem *member) {
	mem.status.inFlight = true
	m.send(now, mem, request{rpc: rpcStatus, timeout: lookupTimeout})
}

// factsAreStale reports whether a member's ID, role and alarms should be read again.
func factsAreStale(now time.Time, mem *member) bool {
	if mem.shim.replacesStatus(now) && !mem.facts.alarmed {
		return false
	}
	return now.Sub(mem.status.lastResult) >= statusInterval
}

// leaderIsStale reports whether a member should be asked for the leader.
func (m *machine) leaderIsStale(now time.Time, mem *member, term uint64) bool {
	switch {
	case mem.shim.replacesStatus(now) && mem.shim.vouches(now), !m.speaksForCluster(mem), m.followsInOldTerm(mem):
		return false
	case now.Sub(m.leader.lastLookup) < minRoundInterval:
		return false // One member per round is enough.
	case term != 0:
		return !m.leader.isCurrent(mem.facts.cluster, term)
	}
	return now.Sub(m.leader.confirmed) >= leaderPollInterval
}

// lookUpMembers fetches the member list when a member is ejected, and then less and less often: operators usually stop
// a member first and remove it later.
func (m *machine) lookUpMembers(now time.Time) {
	isDue := func(mem *member) bool {
		if mem.state() != Unhealthy || now.Sub(mem.health.ejected) < m.useInterval(mem.use) {
			return false
		}
		age := m.roster.lastRequest.Sub(mem.health.ejected)
		return age < 0 || now.Sub(m.roster.lastRequest) >= min(max(age, minListInterval), maxListInterval)
	}
	source := m.find(func(mem *member) bool { return mem.state() == Healthy })
	if source != nil && m.anyVoter(isDue) {
		m.roster.lastRequest = now
		m.send(now, source, request{rpc: rpcList, timeout: lookupTimeout})
	}
}

// pingState says whether a member that misses checks still answers at all.
type pingState struct {
	lastSent   time.Time
	unanswered bool
}

// pingSilentMembers tells a slow leader, which will still answer its writes, from one that we cannot reach.
// After an outage, it tells a member without a quorum from one whose connection has yet to return.
func (m *machine) pingSilentMembers(now time.Time) {
	for _, mem := range m.members {
		reconnecting := mem.health.state == Suspect && m.mayBeReconnecting(now, mem)
		switch {
		case !m.isEjectedLeader(mem) && !reconnecting:
			mem.ping = pingState{}
		case now.Sub(mem.ping.lastSent) >= pingTimeout:
			mem.ping.lastSent = now
			m.send(now, mem, request{rpc: rpcPing, timeout: pingTimeout})
		}
	}
}

func (m *machine) isEjectedLeader(mem *member) bool {
	return m.leads(mem) && mem.health.state == Unhealthy
}

// slowCheckState is what has come of the checks of an unhealthy member that wait for their answer.
type slowCheckState struct {
	inFlight bool
	passed   time.Time
}

func (s *slowCheckState) record(now time.Time, result slowCheckResult) {
	if s.inFlight = false; result.passed {
		s.passed = now
	}
}

// checkSlowly tells a slow member from one without a quorum, for users that cannot see the application's calls.
func (m *machine) checkSlowly(now time.Time) {
	for _, mem := range m.members {
		switch {
		case !m.slowChecks || mem.state() != Unhealthy:
			mem.slow.passed = time.Time{}
		case !mem.slow.inFlight:
			mem.slow.inFlight = true
			m.send(now, mem, request{rpc: rpcSlowCheck, timeout: slowCheckTimeout})
		}
	}
}
