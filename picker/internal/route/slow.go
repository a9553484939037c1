package route

import (
	"slices"
	"time"
)

// The prober ejects a leader whose disk is slow, like one that is lost. But no other member can commit
// a write for it, so the rules in this file leave it the writes.

// A write is slow if a check of that length would have missed its deadline. The answer then vouches
// for the leader for twice its latency, by when the next is due, but at most for maxSlowCredit.
const (
	slowWrite     = 100 * time.Millisecond
	maxSlowCredit = 2 * time.Second
)

// observeWrite records a write that the member answered as the leader.
func (m *Conn) observeWrite(now time.Time, took time.Duration) {
	m.writeLatency.Store(int64(took))
	if took >= slowWrite {
		m.slowUntil.Store(new(now.Add(min(2*took, maxSlowCredit))))
	}
}

// commitsSlowly reports whether slowness, rather than a loss, explains the member's missed checks.
func (m *Conn) commitsSlowly(now time.Time) bool {
	until := m.slowUntil.Load()
	return until != nil && now.Before(*until) && m.writeLatency.Load() >= int64(slowWrite)
}

// leaderIsOnlySlow reports whether the member will still answer. Another member passes quorum
// checks in its term, which is impossible without it, and this client can reach it.
func (s situation) leaderIsOnlySlow() bool { return s.health.Leads && !s.health.Unreachable }

// steppedDownSlowly reports whether the member handed its leadership over and is still answering.
// An election that fits into one long round of checks looks like a handover too, but a leader whose
// writes were fast would have answered by now.
func (s situation) steppedDownSlowly(c callState) bool {
	wasFast := s.writeLatency > 0 && s.writeLatency < slowWrite
	return !wasFast && s.leadership.handedOverSince(c.routed)
}

// A leader gets slowFactor times the latency of its last write on top, up to
// maxSlowness. A leader that steps down syncs its disk a few more times before it answers.
const slowFactor, maxSlowness = 3, 4 * time.Second

// slowLeaderAllowance is the extra time for the writes on a member that got some as the leader.
func slowLeaderAllowance(t traffic, l leadership) time.Duration {
	atLeader := func(c callState) bool {
		// Until its successor is readmitted, a slow leader can get writes even after the change.
		justChanged := c.started.After(l.changed) && c.started.Sub(l.changed) < abandonAfter
		return c.kind == write && (c.atLeader || justChanged)
	}
	if !slices.ContainsFunc(t.calls, atLeader) {
		return 0
	}
	return min(slowFactor*t.writeLatency, maxSlowness)
}
