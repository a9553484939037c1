package evidence

import (
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/finding"
)

const (
	// minLag is how late the collector has to be run for its process to count as short of CPU.
	minLag = 20 * time.Millisecond
	// The process then gets catchUpFactor times as long, up to maxCatchUp.
	catchUpFactor, maxCatchUp = 3, time.Second
	// Waits are catchUpSpacing apart, so that a process which is always busy still finds a failure soon. They are not
	// during startPeriod, when a whole fleet may be connecting, or while the shims show that there is a fleet.
	catchUpSpacing, startPeriod = 5 * time.Second, 10 * time.Second
)

// lagState follows how punctually the I/O loop runs the collector.
type lagState struct {
	began        time.Time
	due          time.Time // The latest wake-up time.
	catchUpUntil time.Time
}

// mayCatchUp reports whether rounds may wait for the process. They may not if a member has to be checked in every round, or
// if the shim of a member in use reports that it has no quorum, which no lag of ours explains.
func (c *Collector) mayCatchUp(now time.Time, cluster finding.Cluster) bool {
	reported := func(mem *member, found finding.Member) bool {
		return !mem.demand.isIdle() && found.State != finding.Unhealthy && mem.shim.reportsNoQuorum(now)
	}
	return c.shortestInterval() > 0 && !c.anyVoter(cluster, reported)
}

// mayBeginCatchUp reports whether a wait begins if the collector is late for its wake-up time. Lateness after a
// wait starts no new one, or rounds would never run.
func (c *Collector) mayBeginCatchUp(now time.Time, cluster finding.Cluster) bool {
	l, spacing := c.lag, catchUpSpacing
	if l.due.Sub(l.began) < startPeriod || c.isInCrowd(now) {
		spacing = 0
	}
	return l.due.Sub(l.catchUpUntil) > spacing && c.mayCatchUp(now, cluster)
}

// NoteLag takes in how punctually the collector is run. It is called before rounds are started or ended.
func (c *Collector) NoteLag(now time.Time, cluster finding.Cluster) {
	if lag := now.Sub(c.lag.due); lag > minLag && c.mayBeginCatchUp(now, cluster) {
		c.lag.catchUpUntil = now.Add(min(catchUpFactor*lag, maxCatchUp))
	}
}

// awaitsCatchUp reports whether rounds stand still because this process is short of CPU. Answers and heartbeats may
// then be waiting unread, and more checks would only add to its work.
//
// A wait begins when the collector is run more than minLag late. It lasts catchUpFactor times that delay, up to maxCatchUp.
// [Collector.mayCatchUp] and [Collector.mayBeginCatchUp] have the exceptions.
func (c *Collector) awaitsCatchUp(now time.Time, cluster finding.Cluster) bool {
	return now.Before(c.lag.catchUpUntil) && c.mayCatchUp(now, cluster)
}
