package evidence

import (
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// Check is a quorum check to send.
type Check struct {
	Member  int
	Cause   CheckCause
	Timeout time.Duration
}

// CheckCause is why a member gets a quorum check in a round.
type CheckCause string

const (
	// NoCheck means that it gets none.
	NoCheck CheckCause = ""
	// Routine is for a member for which no heartbeat counts. Its round waits for it.
	Routine CheckCause = "routine"
	// Confirm follows when a shim ceases to vouch. That is the miss of that round, which does not wait.
	Confirm CheckCause = "confirm"
	// Remeasure corrects a high estimate of the RTT.
	Remeasure CheckCause = "remeasure"
)

// planCheck says whether a member that is not spared gets a quorum check in the round that starts now, and why.
func (c *Collector) planCheck(now time.Time, cluster finding.Cluster, i int, t turn) CheckCause {
	mem, role := &c.members[i], cluster.Members[i].Role
	switch {
	case t.vouched && c.doubtsHeartbeats:
		return Routine // Only a check can make this round count.
	case mem.shim.vouches(now) && c.remeasures(now, cluster, mem):
		return Remeasure
	case mem.shim.vouches(now):
		return NoCheck
	case role.RefusesChecks:
		return planLearnerCheck(now, mem, role)
	case t.lapsed:
		return Confirm
	case isStarting(cluster, mem) && mem.checks.inFlight():
		return NoCheck
	}
	return Routine
}

// planLearnerCheck gives a learner no check, because its refusals count as failed requests in etcd's standard alerts.
// Package identity excludes the learner, and calls Status every [timing.Memory] to see its promotion. Only if etcd refuses
// Status does the learner get a check, at the same interval.
func planLearnerCheck(now time.Time, mem *member, role finding.Role) CheckCause {
	if role.RefusesStatus && now.Sub(mem.checks.lastSent) >= timing.Memory {
		return Routine
	}
	return NoCheck
}

// isStarting reports whether we have seen neither a quorum nor the member's RTT. Checks then go out one at a time, because
// the cause may be that hundreds of clients are starting together.
func isStarting(cluster finding.Cluster, mem *member) bool {
	return !cluster.Quorum && !mem.rtt.known()
}

// remeasures reports whether the RTT of a member in use is to be corrected. That can wait while streams are moving.
func (c *Collector) remeasures(now time.Time, cluster finding.Cluster, mem *member) bool {
	return !mem.demand.isIdle() && !cluster.AnyVoter(isSuspect) && mem.rtt.needsRemeasuring(now.Sub(mem.checks.lastSent))
}

// reusesCheck reports whether a round waits for the member's check in flight instead of sending another. It does for a
// member that has a shim, or that no user wants checked in every round. A late answer is good enough there, and more checks
// from a whole fleet would only make the member slower.
func (c *Collector) reusesCheck(now time.Time, mem *member) bool {
	return (mem.demand.interval > 0 || mem.shim.present(now)) && mem.checks.inFlight()
}
