package evidence

import (
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// demand is how often the prober's users want one member checked.
type demand struct {
	interval time.Duration // Zero for every round.
	// outdated is set if the member has been checked rarely, and nothing has spoken for or against it since that ended.
	outdated bool
}

func (d demand) isRare() bool { return d.interval > timing.Current }

func (d demand) isCurrent() bool { return !d.isRare() && !d.outdated }

func (d demand) isIdle() bool { return d.interval >= timing.Idle }

// FollowsIntervals reports whether every user of the prober has said how often it wants the members checked.
func (c *Collector) FollowsIntervals() bool { return c.followsIntervals }

// SetIntervals takes the shortest interval that a user wants for each member. A round starts at once if a member's
// latest check is too old for its new interval.
func (c *Collector) SetIntervals(now time.Time, followed bool, wanted func(i int) time.Duration) {
	c.followsIntervals = followed
	for i := range c.members {
		mem := &c.members[i]
		before, age := mem.demand, now.Sub(mem.checks.lastSuccess)
		if mem.demand.interval = wanted(i); mem.demand.interval <= timing.Round {
			mem.demand.interval = 0
		}
		if mem.demand.interval < before.interval && age > max(mem.demand.interval, timing.Round) {
			c.schedule.urgent = true
		}
		if before.isRare() && !mem.demand.isRare() {
			mem.demand.outdated = age > timing.Current
		}
	}
}

// CheckAll starts a round that spares no member, as early as possible.
func (c *Collector) CheckAll() { c.schedule.urgent, c.schedule.sparesNone = true, true }

// shortestInterval is the time between rounds while all is well.
func (c *Collector) shortestInterval() time.Duration {
	shortest := timing.Idle
	for i := range c.members {
		shortest = min(shortest, c.members[i].demand.interval)
	}
	return shortest
}

// isSpared reports whether a member's latest check stands for the round that starts now, because its interval is not over.
// The prober's users set that interval, see [Collector.SetIntervals]. No member is spared while [Collector.needsAllMembers]
// holds. An urgent round spares none with the shortest interval, because the next round comes that long after it.
func (c *Collector) isSpared(now time.Time, cluster finding.Cluster, i int) bool {
	mem := &c.members[i]
	latest := mem.checks.lastSuccess
	switch {
	case c.needsAllMembers(now, cluster), c.schedule.urgent && mem.demand.interval == c.shortestInterval():
		return false
	case cluster.Members[i].State == finding.Unhealthy:
		latest = mem.checks.lastSent
	case !mem.rtt.lateSince.IsZero():
		return false // Only the next answer tells a stall from a member that has become slower.
	}
	return now.Sub(latest) < mem.demand.interval-timing.Round/2
}

// needsAllMembers reports whether there is a question that only a comparison of all members can answer.
func (c *Collector) needsAllMembers(now time.Time, cluster finding.Cluster) bool {
	lacksWitness := cluster.AnyVoter(isSuspect) && !c.anyShimVouches(now, cluster)
	return c.schedule.sparesNone || !cluster.Quorum || cluster.Conflict || lacksWitness
}

// IsOutdated reports whether more checks could have led to another verdict on a member than its present one.
func (c *Collector) IsOutdated(now time.Time, cluster finding.Cluster, i int) bool {
	showsOutage := func(mem *member, found finding.Member) bool { return found.IsHealthy() && mem.demand.isCurrent() }
	switch mem := &c.members[i]; {
	case mem.shim.vouches(now), mem.shim.reportsNoQuorum(now) && cluster.Members[i].State == finding.Unhealthy:
		return false
	case !cluster.Quorum && c.anyVoter(cluster, showsOutage):
		return false // The outage was noticed at once, and the states stand still in it.
	default:
		return !mem.demand.isCurrent()
	}
}

// IsResting reports whether a write could go to a member that was lost unnoticed. That member is the healthy leader or,
// without one, any healthy voter. It has no good heartbeat, and either its check interval is longer than [timing.Current]
// or its latest check is outdated. The picker's gate then does not rely on the prober in place of its own check.
func (c *Collector) IsResting(now time.Time, cluster finding.Cluster) bool {
	hasLeader := cluster.AnyVoter(finding.Member.IsHealthyLeader)
	return cluster.Quorum && c.anyVoter(cluster, func(mem *member, found finding.Member) bool {
		getsWrites := found.IsHealthyLeader() || found.IsHealthy() && !hasLeader
		return getsWrites && !mem.demand.isCurrent() && !mem.shim.vouches(now)
	})
}
