package identity

import (
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

const (
	// restoreAfter is how long the known term must go unconfirmed before a lower one is believed.
	restoreAfter = timing.ElectionTimeout
	// leaderExpiry is how long a leader is remembered while etcd refuses to name it, as happens when
	// authentication is enabled at run time. By then, it has been asked for as rarely as it ever is.
	leaderExpiry = maxStatusRetry
)

// Leader is described in package prober.
type Leader struct {
	Cluster membership.ID
	ID      membership.ID
	Term    uint64
	Since   time.Time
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

// yieldsTo reports whether what a member reports replaces the current leader. A lower term is normally stale, as
// from a member that has just rejoined, but terms start again when a cluster is restored from a backup.
func (l *leaderTracker) yieldsTo(now time.Time, next Leader, reporter finding.Verdict) bool {
	restored := reporter.State == finding.Healthy && now.Sub(l.confirmed) >= restoreAfter
	return next.Term > l.current.Term || next.Cluster != l.current.Cluster || restored
}

func (l *leaderTracker) replace(now time.Time, next Leader) {
	if l.current.ID != 0 {
		next.Since = now
	}
	l.current, l.predecessor, l.confirmed = next, l.current.ID, now
}

// Leader returns the leader, whose ID is zero if it is not known.
func (t *Tracker) Leader() Leader { return t.leader.current }

// Tenure returns what the other parts of the prober know of the leader.
func (t *Tracker) Tenure() finding.Tenure {
	return finding.Tenure{Since: t.leader.current.Since, Confirmed: t.leader.confirmed}
}

func (t *Tracker) leads(mem *member) bool {
	return mem.facts.id != 0 && mem.facts.id == t.leader.current.ID && mem.exclusion.Cause != Foreign
}

// followsInOldTerm reports whether a member names our leader in an earlier term, as after catching up by snapshot. The
// leader's own term is never stale, so that tells of a restore.
func (t *Tracker) followsInOldTerm(mem *member) bool {
	l := t.leader.current
	return mem.facts.cluster == l.Cluster && mem.claim.leader == l.ID && mem.claim.term < l.Term && !t.leads(mem)
}

// onLeaderReport takes in whom a member names as the leader, in a good heartbeat or a Status response.
//
// The report is ignored unless [Tracker.speaksForCluster] holds for the member. It replaces the known leader if it has a
// higher term or another cluster ID. A lower term does so only if the member is healthy, and the known term has not been
// confirmed for restoreAfter. Only reports with a quorum count, because an isolated leader still names itself.
func (t *Tracker) onLeaderReport(now time.Time, mem *member, verdict finding.Verdict, leader membership.ID, term uint64) {
	reported := Leader{Cluster: mem.facts.cluster, ID: leader, Term: term}
	current := t.leader.isCurrent(reported.Cluster, term)
	// The endpoints can come to lead to a cluster with the same ID and term, where nobody names our leader.
	supplanted := current && leader != t.leader.current.ID && !t.anyMember(t.namesLeader)
	switch {
	case leader == 0 || !t.speaksForCluster(mem) || t.followsInOldTerm(mem):
	case current && !supplanted:
		t.confirmLeader(now, mem, term)
	case supplanted || t.leader.yieldsTo(now, reported, verdict):
		t.leader.replace(now, reported)
		t.news.LeaderChanged = true
	}
}

// confirmLeader takes in that a member has shown a quorum in a term.
func (t *Tracker) confirmLeader(now time.Time, mem *member, term uint64) {
	if t.leader.isCurrent(mem.facts.cluster, term) {
		t.leader.confirmed = now
	}
}

// ExpireLeader forgets the leader if no member has confirmed it for leaderExpiry, and etcd refuses Status for lack of a
// login or role. In an outage the leader is kept, so that the next one is recognised as its successor.
func (t *Tracker) ExpireLeader(now time.Time) {
	if now.Sub(t.leader.confirmed) > leaderExpiry && t.StatusRefusal() != "" {
		t.leader = leaderTracker{}
	}
}
