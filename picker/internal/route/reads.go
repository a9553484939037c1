package route

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// This file places the linearizable reads of one key, and other small reads such as TimeToLive.
//
// An idle leader answers them soonest, because a follower has to ask it first. But each member has its own CPU and its own
// link, so a loaded cluster needs all of them, and so does a client whose path to the leader is bad. Both show as latency.
// testdata/reads.txt has examples.

const (
	// latencyNoise is what a scheduler or a burst of small reads adds to a latency on an idle cluster.
	latencyNoise = 3 * time.Millisecond
	// downloadPerByte is what a large value may add instead without counting as load, which is 160 Mbit/s.
	downloadPerByte = 50 * time.Nanosecond
	// loadedFactor is how many times its idle latency the leader may take, and still get all reads.
	loadedFactor = 2
	// followerFactor is how many times the leader's latency a follower may take, and still relieve it.
	followerFactor = 3
	// leaderWeight is how many times a call at the leader counts, because it also works for the calls at the followers.
	leaderWeight = 2
)

// chooseForPointRead returns the leader while that is fast. Otherwise it returns the member with the fewest calls in flight,
// among those that are not much slower than the leader.
func (p *picker) chooseForPointRead(now time.Time, among []*candidate) *candidate {
	if i := slices.IndexFunc(among, func(c *candidate) bool { return c.health.Leads }); i >= 0 {
		leader := among[i]
		latency := leader.conn.ReadLatency(now)
		if isFast(latency, p.snapshot.CheckTime) {
			return leader
		}
		among = p.enlist(now, among, latency)
	}
	return leastLoaded(among, p.turns.pointReads.Add(1), weightedCalls)
}

// isFast reports whether the leader's reads take about as long as they would without load. The prober's checks count
// for that too, because all of the client's own reads may have been large ones on a narrow link.
func isFast(leader inflight.ReadLatency, checkTime time.Duration) bool {
	idle := min(cmp.Or(leader.Lowest, checkTime), cmp.Or(checkTime, leader.Lowest))
	allowance := max(latencyNoise, time.Duration(leader.Size)*downloadPerByte)
	return idle == 0 || leader.Current <= loadedFactor*idle+allowance
}

// enlist removes the followers that are too slow to take a read from the leader, or have never been measured. Those get no
// read that could show a change, so it sends them a check from time to time. No caller thus waits to find out that a member
// is far away.
func (p *picker) enlist(now time.Time, among []*candidate, leader inflight.ReadLatency) []*candidate {
	enlisted := among[:0]
	for _, c := range among {
		switch latency := c.conn.ReadLatency(now); {
		case c.health.Leads, latency.IsKnown && latency.Current <= followerFactor*leader.Current:
			enlisted = append(enlisted, c)
		case latency.IsOutdated:
			p.checker.request(now, c, rpc.AwaitLeader, p.leaderChanged)
		}
	}
	return enlisted
}

func weightedCalls(c *candidate) int32 {
	calls := c.conn.Count(rpc.Read, rpc.Write)
	if c.health.Leads {
		return leaderWeight * calls
	}
	return calls
}
