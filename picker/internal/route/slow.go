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

// steppedDownSlowly reports whether an ejected member keeps a write because it may still answer it. That is so if the
// leader has changed without an outage since the write was sent, which means a handover.
//
// An election that fits into one long round of checks looks like a handover too. So the member does not keep the write if
// its last one took less than [inflight.SlowWrite], because it would then have answered by now.
func steppedDownSlowly(c inflight.CallState, writeLatency time.Duration, l leadership) bool {
	wasFast := writeLatency > 0 && writeLatency < inflight.SlowWrite
	return !wasFast && l.handedOverSince(c.Routed)
}

// slowFactor is how many times its last write latency a leader gets as extra time, because one that steps down syncs its
// disk a few more times before it answers. maxSlowness limits that time. See [slowLeaderAllowance].
const slowFactor, maxSlowness = 3, 4 * time.Second

// slowLeaderAllowance returns the extra time for the writes in flight at a member: slowFactor times its latest write
// latency as the leader, up to maxSlowness. It is zero unless one of those writes was sent to the member as the leader, or
// began within abandonAfter after the latest leader change.
//
// The time is added to three limits:
//
//   - writeGrace at an ejected member, see [situation.abandonWriteAt].
//   - abandonAfter at a removed endpoint, see [situation.stuckAt].
//   - abandonAfter for a write from a previous term, see [situation.orphanedAt].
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
