package evidence

import (
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

const (
	// rttsPerRound spaces the checks of a cluster whose members are far apart. etcd logs a warning for every read that
	// takes more than 100 ms.
	rttsPerRound = 10
	// outageBackoffDivisor makes the interval that fraction of an outage's duration.
	outageBackoffDivisor = 8
)

// schedule says when rounds start.
type schedule struct {
	lastStart     time.Time
	interval      time.Duration
	lastCounted   time.Time // The start of the latest round that had a witness.
	lastUncounted time.Time // The start of the latest round that had none.
}

// Hurry starts the next round as early as possible.
func (c *Collector) Hurry() { c.schedule.interval = 0 }

func (c *Collector) roundIsDue(now time.Time, cluster finding.Cluster) bool {
	switch {
	case c.round != nil:
		return false
	case c.use.woke && allIsWell(cluster) && c.IsResting(now, cluster):
		return true // A write may be waiting, and only misses need a distance between rounds.
	}
	return !now.Before(c.nextRoundAt()) && !c.awaitsCatchUp(now, cluster)
}

// nextRoundAt is when the interval is over, or as soon as a shim stops vouching for its member. Rounds keep their
// minimum distance, because the number of misses stands for a duration.
func (c *Collector) nextRoundAt() time.Time {
	wait := c.schedule.interval
	for i := range c.members {
		if lapse := c.members[i].shim.vouchesUntil.Sub(c.schedule.lastStart); lapse > 0 {
			wait = min(wait, lapse)
		}
	}
	return c.schedule.lastStart.Add(max(wait, timing.MinRound))
}

// nextInterval is short while a verdict is pending, and long where checks are expensive or futile.
func (c *Collector) nextInterval(now time.Time, cluster finding.Cluster) time.Duration {
	if cluster.AnyVoter(isSuspect) {
		return timing.MinRound
	}
	interval := rttsPerRound * c.clusterRTT(now, cluster)
	if !cluster.Quorum {
		interval = cluster.Outage / outageBackoffDivisor
	}
	interval = min(max(interval, timing.Round), timing.MaxRound)
	if allIsWell(cluster) {
		return max(interval, c.use.interval(c.use.highest))
	}
	return interval
}

// Sleep returns when the collector has to be advanced again, unless an event comes first. If yield is set, the caller
// lets other goroutines run first at that time: Go runs one that a timer wakes ahead of them, which would hide a lag.
func (c *Collector) Sleep(now time.Time, cluster finding.Cluster) (until time.Time, yield bool) {
	switch {
	case c.awaitsCatchUp(now, cluster):
		until = c.lag.catchUpUntil
	case c.round != nil:
		until = c.round.end()
	default:
		until = c.nextRoundAt()
	}
	c.lag.due = now.Add(max(until.Sub(now), 0))
	return until, c.mayBeginCatchUp(now, cluster)
}

func isSuspect(m finding.Member) bool { return m.State == finding.Suspect }

func allIsWell(cluster finding.Cluster) bool {
	return cluster.Quorum && !cluster.AnyVoter(func(m finding.Member) bool { return m.State != finding.Healthy })
}
