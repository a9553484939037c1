package evidence

import (
	"cmp"
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

const (
	// maxOwnDeadline is the longest deadline that a member's own RTT earns it.
	maxOwnDeadline = 5 * timing.Deadline
	// The bounds of the time after which a check is cancelled, unless its deadline is later.
	minCheckTimeout, maxCheckTimeout = timing.ElectionTimeout, timing.Memory
)

// checkDeadline is how long a member may take to pass a check. It is the longest of three times:
//
//   - The member's mean RTT plus four deviations, within 100 to 500 ms, so that distance ejects nobody.
//   - Twice that estimate for the fastest member, so that a general overload ejects nobody. With shims, the estimate counts
//     with at most three times the best of that member's last three answers, see [rttEstimator.usualBound].
//   - One heartbeat interval. That grows with the number of clients, which may all send their checks at once.
func (c *Collector) checkDeadline(now time.Time, cluster finding.Cluster, mem *member) time.Duration {
	own := min(max(mem.rtt.upperBound(), timing.Deadline), maxOwnDeadline)
	bound := (*rttEstimator).upperBound
	if c.anyShimIsPresent(now, cluster) {
		bound = (*rttEstimator).usualBound // Heartbeats would preserve the estimate of a stall.
	}
	return max(own, 2*c.fastest(cluster, bound), c.crowdInterval(now))
}

// pingDeadline is that of a check, unless the shim says that the member answers. Heartbeats leave the RTT estimate stale,
// so only a ping that has timed out may contradict the shim.
func (c *Collector) pingDeadline(now time.Time, cluster finding.Cluster, mem *member) time.Duration {
	if mem.shim.saysMemberAnswers(now) {
		return timing.Ping
	}
	return c.checkDeadline(now, cluster, mem)
}

// checkTimeout lets a check outlive its deadline, since a late answer is still evidence. It grows while nobody
// passes a round, as the cause may be no more than a very slow network. It is long from the start for a member that is not
// checked in every round.
func (c *Collector) checkTimeout(now time.Time, mem *member, deadline time.Duration) time.Duration {
	if mem.demand.interval > 0 {
		return max(deadline, maxCheckTimeout) // See reusesCheck.
	}
	return max(deadline, minCheckTimeout, min(now.Sub(c.schedule.lastCounted), maxCheckTimeout))
}

// clusterRTT is how long even the fastest member currently takes for a check. It is zero where there are shims, because
// the estimates of their members are not kept up to date.
func (c *Collector) clusterRTT(now time.Time, cluster finding.Cluster) time.Duration {
	if c.anyShimIsPresent(now, cluster) {
		return 0
	}
	return c.fastest(cluster, func(e *rttEstimator) time.Duration { return min(e.mean, e.latest) })
}

// fastest returns the least latency among usable members, or zero. How fast a lost member was says nothing about those
// that now do its work.
func (c *Collector) fastest(cluster finding.Cluster, latency func(*rttEstimator) time.Duration) time.Duration {
	var least time.Duration
	for i, found := range cluster.Members {
		switch rtt := &c.members[i].rtt; {
		case !found.IsUsable():
		case rtt.isTimelyWithoutSamples():
			return 0
		case rtt.known():
			least = min(cmp.Or(least, latency(rtt)), latency(rtt))
		}
	}
	return least
}

// CheckTime is how long the leader has lately taken for a check, without the stalls. While that is not known, it is
// the time of the fastest member, or zero.
func (c *Collector) CheckTime(cluster finding.Cluster) time.Duration {
	var least time.Duration
	for i, found := range cluster.Members {
		rtt := &c.members[i].rtt
		switch took := rtt.bestRecent(); {
		case took == 0:
		case took > maxOwnDeadline && !rtt.known(): // So late a first answer may have waited for an election.
		case found.Leads:
			return took
		default:
			least = min(cmp.Or(least, took), took)
		}
	}
	return least
}
