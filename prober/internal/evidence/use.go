package evidence

import (
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// Usage is how much depends on a member. Package prober describes the values.
type Usage int

// The usages.
const (
	Unused Usage = iota
	Quiet
	Busy
)

const quietInterval, unusedInterval = 2 * timing.Round, 20 * time.Second

// useState says whether checks follow use. They do unless a user of the prober does not report its own.
type useState struct {
	stallTolerance time.Duration
	followed       bool
	highest        Usage // Of all members.
	woke           bool  // An outdated member has come into use, and no round has been considered since.
	observed       bool  // The snapshots have had a reader lately, see interest.go.
	lastRead       time.Time
}

// demand is how much depends on one member.
type demand struct {
	reported Usage // The highest among the prober's users.
	use      Usage
	outdated bool // It has come into use, and nothing has spoken for or against it since a while before that.
}

func (u useState) isUnused(d demand) bool { return u.followed && d.use == Unused }

// interval is the time between checks for a use, or zero for every round. A higher stall tolerance lengthens
// that for streams in proportion. It does not for calls, which are to avoid a member early, or for a reader.
func (u useState) interval(use Usage) time.Duration {
	switch {
	case !u.followed || use == Busy:
		return 0
	case use == Unused:
		return unusedInterval
	case u.observed:
		return quietInterval
	}
	scaled := time.Duration(float64(quietInterval) * float64(u.stallTolerance) / float64(timing.StallTolerance))
	return min(max(quietInterval, scaled), unusedInterval)
}

// FollowsUse reports whether every user of the prober reports its use.
func (c *Collector) FollowsUse() bool { return c.use.followed }

// SetUse takes the highest use of each member among the prober's users.
func (c *Collector) SetUse(now time.Time, followed bool, reported func(i int) Usage) {
	c.use.followed = followed
	for i := range c.members {
		c.members[i].demand.reported = reported(i)
	}
	c.applyUse(now)
}

// applyUse works out how much depends on each member, and wakes the prober if that has risen.
func (c *Collector) applyUse(now time.Time) {
	least := Unused
	if c.use.observed {
		least = Quiet
	}
	c.use.highest = least
	for i := range c.members {
		c.use.highest = max(c.use.highest, c.members[i].demand.reported)
	}
	if !c.use.followed || c.use.highest == Busy {
		least = Busy
	}
	for i := range c.members {
		mem := &c.members[i]
		use := max(mem.demand.reported, least)
		if use > mem.demand.use {
			c.Hurry()
		}
		if mem.demand.use == Unused && use > Unused {
			mem.demand.outdated = lacksRecentCheck(now, mem)
			c.use.woke = c.use.woke || mem.demand.outdated
		}
		mem.demand.use = use
	}
}

func lacksRecentCheck(now time.Time, mem *member) bool {
	return now.Sub(mem.checks.lastSuccess) > quietInterval
}

// isSpared reports whether a member's latest check stands for the round that starts now, because little depends on it.
func (c *Collector) isSpared(now time.Time, cluster finding.Cluster, i int) bool {
	mem := &c.members[i]
	latest := mem.checks.lastSuccess
	switch {
	case c.needsAllMembers(now, cluster):
		return false
	case cluster.Members[i].State == finding.Unhealthy:
		latest = mem.checks.lastSent
	case !mem.rtt.lateSince.IsZero():
		return false // Only the next answer tells a stall from a member that has become slower.
	}
	return now.Sub(latest) < c.use.interval(mem.demand.use)-timing.Round/2
}

// needsAllMembers reports whether there is a question that only a comparison of all members can answer.
func (c *Collector) needsAllMembers(now time.Time, cluster finding.Cluster) bool {
	lacksWitness := cluster.AnyVoter(isSuspect) && !c.anyShimVouches(now, cluster)
	return !cluster.Quorum || cluster.Conflict || lacksWitness
}

// IsResting reports whether a write could go to a member that was lost unnoticed.
func (c *Collector) IsResting(now time.Time, cluster finding.Cluster) bool {
	hasLeader := cluster.AnyVoter(finding.Member.IsHealthyLeader)
	return c.use.followed && cluster.Quorum && c.anyVoter(cluster, func(mem *member, found finding.Member) bool {
		getsWrites := found.IsHealthyLeader() || found.IsHealthy() && !hasLeader
		checked := mem.demand.use > Unused && !mem.demand.outdated
		return getsWrites && !checked && !mem.shim.vouches(now)
	})
}
