package prober

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/evidence"
	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/health"
	"github.com/quorumwise/quorumwise/prober/internal/identity"
	"github.com/quorumwise/quorumwise/prober/warn"
)

// machine makes all of the prober's decisions. Call setEndpoints, setIntervals, checkAll or handle, and then advance.
//
// The rules are in its three parts. The machine only gives them the events, and passes their findings between them.
type machine struct {
	evidence evidence.Collector
	health   health.Judge
	identity identity.Tracker

	members    []member // In the order of their endpoints. The parts know a member by its index here.
	lastSerial serial
	warnings   warn.Board[Warning, Cause]
	latePass   time.Time // When a voting member last passed a check while none passed the rounds.

	pending output    // What has come up since the last call of advance.
	stale   bool      // The snapshot may have changed.
	emitted *Snapshot // The latest one that advance returned.
}

// member is one endpoint.
type member struct {
	endpoint    Endpoint
	serial      serial
	emitted     Member // As the latest snapshot showed it.
	wasHealthy  bool   // It has been logged as healthy, so the end of a suspicion or an outage need not say that again.
	wasReported bool   // A change of its state has had a line that was not minor.
}

func newMachine(now time.Time, c Config) *machine {
	return &machine{
		evidence: evidence.New(now),
		health:   health.New(now, c.StallTolerance, c.SlowChecks),
		emitted:  &Snapshot{},
	}
}

// setEndpoints replaces the endpoints. Members that remain keep their state, and so does the leader. Endpoints often change
// during a failure, which must not be forgotten.
func (m *machine) setEndpoints(endpoints []Endpoint) {
	var kept []int
	m.pending.endpoints = make(map[serial]Endpoint)
	for _, e := range endpoints {
		i := slices.IndexFunc(m.members, func(mem member) bool { return mem.endpoint == e })
		if i < 0 {
			i = m.add(e)
		}
		kept = append(kept, i)
		m.pending.endpoints[m.members[i].serial] = e
	}
	m.members = finding.Select(m.members, kept)
	m.evidence.Keep(kept)
	m.health.Keep(kept)
	m.identity.Keep(kept)
	m.stale = true
}

// add appends a member, and returns its index.
func (m *machine) add(e Endpoint) int {
	m.lastSerial++
	m.members = append(m.members, member{endpoint: e, serial: m.lastSerial, emitted: Member{State: Unknown}})
	m.evidence.Add(shimAddresses(e)[0])
	m.health.Add()
	m.identity.Add(e.Address, e.Member)
	return len(m.members) - 1
}

// fork returns a copy for another I/O loop, in which no RPC is in flight and no shim is connected.
func (m *machine) fork() *machine {
	forked := *m
	forked.members, forked.pending = slices.Clone(m.members), output{}
	forked.evidence, forked.health, forked.identity = m.evidence.Fork(), m.health.Fork(), m.identity.Fork()
	return &forked
}

// setIntervals takes how often to check each member. followed says whether all users have set their intervals.
func (m *machine) setIntervals(now time.Time, followed bool, wanted func(Endpoint) time.Duration) {
	m.evidence.SetIntervals(now, followed, func(i int) time.Duration { return wanted(m.members[i].endpoint) })
	m.stale = true
}

// checkAll has every member checked once.
func (m *machine) checkAll() { m.evidence.CheckAll() }

// indexOf returns -1 for a member that has been removed.
func (m *machine) indexOf(s serial) int {
	return slices.IndexFunc(m.members, func(mem member) bool { return mem.serial == s })
}

// handle takes in an event.
func (m *machine) handle(now time.Time, from serial, e event) {
	i := m.indexOf(from)
	if i < 0 {
		return
	}
	switch e := e.(type) {
	case checkResult:
		m.onCheck(now, i, e)
	case heartbeat:
		m.onHeartbeat(now, i, evidence.Heartbeat(e))
	case shimClosed:
		m.evidence.OnShimClosed(i)
	case statusResult:
		m.identity.OnStatus(now, i, m.verdicts(), identity.Status(e))
		m.stale = true
	case listResult:
		m.identity.OnMembers(i, e.roster)
	case identityResult:
		m.identity.OnIdentity(now, i, e.report)
	case pingResult:
		m.health.OnPing(now, i, e.answered)
		m.stale = true
	case contactResult:
		m.health.OnContact(now, i, e.answered)
	case slowCheckResult:
		m.health.OnSlowCheck(now, i, e.passed)
		m.stale = true
	}
	m.applyNews(now)
}

func (m *machine) onCheck(now time.Time, i int, result checkResult) {
	m.evidence.OnCheck(now, m.cluster(now), i, result.sent, result.err)
	m.identity.OnCheck(now, i, identity.Check{
		Sent: result.sent, Report: result.report, Passed: result.err == nil,
		HasShim: m.evidence.HasShim(now, i), ShimVouches: m.evidence.ShimVouches(now, i),
	})
	if result.err == nil {
		if m.identity.Role(i).Votes && !m.health.HasQuorum() {
			m.latePass = now
		}
		m.health.OnAnswer(now, i)
		m.stale = m.stale || m.isAwaited(i)
	}
}

func (m *machine) onHeartbeat(now time.Time, i int, beat evidence.Heartbeat) {
	if m.evidence.OnHeartbeat(now, i, m.identity.Describe(i).ID, beat) {
		m.identity.OnHeartbeat(now, i, m.health.Verdict(i), beat.Report)
		m.stale = m.stale || m.isAwaited(i)
	}
}

// isAwaited reports whether writes or a reader may be waiting for fresh evidence about a member.
func (m *machine) isAwaited(i int) bool { return m.emitted.Resting || m.members[i].emitted.Outdated }

// applyNews passes on what the identity part has found out.
func (m *machine) applyNews(now time.Time) {
	news := m.identity.TakeNews()
	for _, i := range news.Forget {
		m.health.Reset(now, i)
	}
	inOutage := !m.health.HasQuorum() // Rounds may have slowed down then.
	if news.FactsChanged || inOutage && news.LeaderChanged {
		m.evidence.Hurry()
	}
	m.stale = m.stale || news.LeaderChanged
	for _, lookup := range news.Lookups {
		m.send(now, lookup.Member, lookupRequests[lookup.Question])
	}
}

func (m *machine) send(now time.Time, i int, req request) {
	req.member, req.sent = m.members[i].serial, now
	m.pending.requests = append(m.pending.requests, req)
}

func (m *machine) roles() []finding.Role {
	roles := make([]finding.Role, len(m.members))
	for i := range roles {
		roles[i] = m.identity.Role(i)
	}
	return roles
}

func (m *machine) verdicts() []finding.Verdict {
	verdicts := make([]finding.Verdict, len(m.members))
	for i := range verdicts {
		verdicts[i] = m.health.Verdict(i)
	}
	return verdicts
}

func (m *machine) found(i int) finding.Member {
	return finding.Member{Role: m.identity.Role(i), Verdict: m.health.Verdict(i)}
}

func (m *machine) cluster(now time.Time) finding.Cluster {
	members := make([]finding.Member, len(m.members))
	for i := range members {
		members[i] = m.found(i)
	}
	return finding.Cluster{Members: members, Quorum: m.health.HasQuorum(), Outage: m.health.Outage(now), Conflict: m.identity.HasConflict()}
}
