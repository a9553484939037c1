package route

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/prober"
)

// The prober ejects a leader whose disk is slow, like one that is lost. But no other member can commit
// a write for it, so the rules in this file leave it the writes.

// slowLeader returns the leader if it still commits, so that it keeps the writes. Holding them would add to its
// latency, and raft silently drops forwarded writes while a slow leader is being replaced.
//
// A leader commits slowly if it has just taken 100 ms or more for a write, or for the check before one. See
// [inflight.SlowWrite] for how long that counts. A response that has spanned an election does not count, because it has
// waited for the network and not for the disk.
func slowLeader(now time.Time, leaders []candidate) *candidate {
	for i := range leaders {
		if c := &leaders[i]; c.health.State != prober.Excluded && c.conn.Writes.CommitsSlowly(now) {
			return c
		}
	}
	return nil
}

// leaderIsOnlySlow reports whether an ejected member is a leader that will still answer its writes. It is alive, because
// other members pass quorum checks in its term, and this client can reach it, because it answers the prober's pings.
func leaderIsOnlySlow(m prober.Member) bool { return m.Leads && !m.Unreachable }

// steppedDownSlowly reports whether the member handed its leadership over and is still answering.
// An election that fits into one long round of checks looks like a handover too, but a leader whose
// writes were fast would have answered by now.
func steppedDownSlowly(c inflight.CallState, writeLatency time.Duration, l leadership) bool {
	wasFast := writeLatency > 0 && writeLatency < inflight.SlowWrite
	return !wasFast && l.handedOverSince(c.Routed)
}

// A leader gets slowFactor times the latency of its last write on top, up to
// maxSlowness. A leader that steps down syncs its disk a few more times before it answers.
const slowFactor, maxSlowness = 3, 4 * time.Second

// slowLeaderAllowance is the extra time for the writes on a member that got some as the leader.
func slowLeaderAllowance(t inflight.Traffic, l leadership) time.Duration {
	atLeader := func(c inflight.CallState) bool {
		// Until its successor is readmitted, a slow leader can get writes even after the change.
		justChanged := c.Started.After(l.changed) && c.Started.Sub(l.changed) < abandonAfter
		return c.Kind == rpc.Write && (c.AtLeader || justChanged)
	}
	if !slices.ContainsFunc(t.Calls, atLeader) {
		return 0
	}
	return min(slowFactor*t.WriteLatency, maxSlowness)
}
