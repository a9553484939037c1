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
	interval      time.Duration // The least time until the next, unless that is urgent.
	allIsWell     bool          // As of the latest round. The next then waits until a member's interval is over.
	anySpared     bool          // Likewise.
	urgent        bool          // A user needs the next round now.
	sparesNone    bool          // It needs every member in it.
	lastCounted   time.Time     // The start of the latest round that had a witness.
	lastUncounted time.Time     // The start of the latest round that had none.
}

// Hurry starts the next round as early as possible.
func (c *Collector) Hurry() { c.schedule.interval, c.schedule.allIsWell = 0, false }

func (c *Collector) roundIsDue(now time.Time, cluster finding.Cluster) bool {
	switch {
	case c.round != nil:
		return false
	case c.schedule.urgent && c.schedule.anySpared && allIsWell(cluster):
		return true // Only misses need a distance between rounds, and a round that spares some members costs little.
	}
	return !now.Before(c.nextRoundAt()) && !c.awaitsCatchUp(now, cluster)
}

// nextRoundAt is when the interval is over, or as soon as a shim stops vouching for its member. Rounds keep their
// minimum distance, because the number of misses stands for a duration.
func (c *Collector) nextRoundAt() time.Time {
	wait := c.schedule.interval
	if c.schedule.urgent {
		wait = 0
	} else if c.schedule.allIsWell {
		wait = max(wait, c.shortestInterval())
	}
	for i := range c.members {
		if lapse := c.members[i].shim.vouchesUntil.Sub(c.schedule.lastStart); lapse > 0 {
			wait = min(wait, lapse)
		}
	}
	return c.schedule.lastStart.Add(max(wait, timing.MinRound))
}

// nextInterval returns the time from the start of this round to that of the next. It is 80 ms while a member is suspect, so
// that its verdict comes soon. Otherwise it is 250 ms, and up to 1 s where checks are expensive or futile: rounds are
// rttsPerRound RTTs apart in a cluster without shims, and slow down as an outage goes on.
func (c *Collector) nextInterval(now time.Time, cluster finding.Cluster) time.Duration {
	if cluster.AnyVoter(isSuspect) {
		return timing.MinRound
	}
	interval := rttsPerRound * c.clusterRTT(now, cluster)
	if !cluster.Quorum {
		interval = cluster.Outage / outageBackoffDivisor
	}
	return min(max(interval, timing.Round), timing.MaxRound)
}

// Sleep returns when the collector has to be advanced again, unless an event comes first. If yield is set, the caller
// lets other goroutines run first at that time: Go runs one that a timer wakes ahead of them, which would hide a lag.
func (c *Collector) Sleep(now time.Time, cluster finding.Cluster) (until time.Time, yield bool) {
	switch {
	case c.awaitsCatchUp(now, cluster):
		until = c.lag.catchUpUntil
	case c.round != nil:
		until = c.round.end()
		if at, needed := c.witnessesDue(cluster); needed {
			until = at
		}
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
