package prober

import (
	"time"

	"github.com/quorumwise/quorumwise/membership"
)

const (
	// electionGrace is how late a follower may answer after an election: etcd retries a pending read after 500 ms.
	electionGrace = 500 * time.Millisecond
	// restoreAfter is how long the known term must go unconfirmed before a lower one is believed.
	restoreAfter = time.Second
	// leaderExpiry is how long a leader is remembered while etcd refuses to name it, as happens when
	// authentication is enabled at run time.
	leaderExpiry = time.Minute
)

// Leader is the cluster's leader, according to members that have a quorum.
type Leader struct {
	Cluster membership.ID
	ID      membership.ID // Zero if it is not known.
	Term    uint64
	Since   time.Time // When it replaced another leader. Zero if it is the first that we know of.
}

// leaderTracker follows the leader from term to term.
type leaderTracker struct {
	current     Leader
	predecessor membership.ID
	confirmed   time.Time // When a member with a quorum last reported the current term.
	lastLookup  time.Time
}

func (l *leaderTracker) isCurrent(cluster membership.ID, term uint64) bool {
	return l.current.Cluster == cluster && l.current.Term == term && term != 0
}

// yieldsTo reports whether the term that a member reports replaces the current one. A lower term is normally stale, as
// from a member that has just rejoined, but terms start again when a cluster is restored from a backup.
func (l *leaderTracker) yieldsTo(now time.Time, mem *member, term uint64) bool {
	restored := mem.health.state == Healthy && now.Sub(l.confirmed) >= restoreAfter
	return term > l.current.Term || mem.facts.cluster != l.current.Cluster || restored
}

func (l *leaderTracker) replace(now time.Time, next Leader) {
	if l.current.ID != 0 {
		next.Since = now
	}
	l.current, l.predecessor, l.confirmed = next, l.current.ID, now
}

// excusesDelay reports whether a recent election explains a member's miss. It never excuses the previous leader.
func (l *leaderTracker) excusesDelay(roundStart time.Time, id membership.ID) bool {
	return roundStart.Sub(l.current.Since) < electionGrace && id != l.predecessor
}

func (m *machine) leads(mem *member) bool {
	return mem.facts.id != 0 && mem.facts.id == m.leader.current.ID && mem.exclusion.cause != excludedForeign
}

// followsInOldTerm reports whether a member names our leader in an earlier term, as after catching up by snapshot. The
// leader's own term is never stale, so that tells of a restore.
func (m *machine) followsInOldTerm(mem *member) bool {
	l := m.leader.current
	return mem.facts.cluster == l.Cluster && mem.claim.leader == l.ID && mem.claim.term < l.Term && !m.leads(mem)
}

// onLeaderReport takes in whom a member names as the leader, in a good heartbeat or a Status response.
func (m *machine) onLeaderReport(now time.Time, mem *member, leader membership.ID, term uint64) {
	current := m.leader.isCurrent(mem.facts.cluster, term)
	// The endpoints can come to lead to a cluster with the same ID and term, where nobody names our leader.
	supplanted := current && leader != m.leader.current.ID && m.find(m.namesLeader) == nil
	switch {
	case leader == 0 || !m.speaksForCluster(mem) || m.followsInOldTerm(mem):
	case current && !supplanted:
		m.onPassedCheck(now, mem, term)
	case supplanted || m.leader.yieldsTo(now, mem, term):
		m.leader.replace(now, Leader{Cluster: mem.facts.cluster, ID: leader, Term: term})
		m.stale = true
		if !m.quorum.holds {
			m.schedule.hurry() // Writes are waiting, and rounds may have slowed down.
		}
		m.restoreQuorum(now)
	}
}

// onPassedCheck confirms the leader if the check passed in its term. Only the leader's own answer ends an outage, since
// that of a follower may be a late one from before the leader was lost.
func (m *machine) onPassedCheck(now time.Time, mem *member, term uint64) {
	if !m.leader.isCurrent(mem.facts.cluster, term) {
		return
	}
	m.leader.confirmed = now
	if m.leads(mem) {
		m.restoreQuorum(now)
	}
}

// restoreQuorum ends an outage between rounds, which releases waiting writes. They must be able to go to the leader:
// otherwise the next round has to show first which of the other members is lost.
func (m *machine) restoreQuorum(now time.Time) {
	takesWrites := func(mem *member) bool { return m.leads(mem) && mem.state() == Healthy }
	if !m.quorum.holds && m.anyVoter(takesWrites) {
		m.quorum.seen(now)
		m.stale = true
	}
}

// expireLeader forgets a leader that nobody has confirmed, because etcd no longer tells us. In an outage it is kept, so
// that the next one is recognised as its successor.
func (m *machine) expireLeader(now time.Time) {
	if now.Sub(m.leader.confirmed) > leaderExpiry && m.statusRefusal() != "" {
		m.leader = leaderTracker{}
	}
}
