package route

import (
	"time"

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
