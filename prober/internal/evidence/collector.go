// Package evidence is for the prober, and decides when members are checked. It also turns checks and heartbeats into
// passes and misses.
//
//	round.go     what a round waits for, and who passes it
//	schedule.go  when rounds start
//	plan.go      which members get a quorum check in a round
//	interval.go  which are spared, because no user needs them checked yet
//	witness.go   when those join a round after all
//	lag.go       when rounds wait for a process that is short of CPU
//	deadline.go  how long a check may take
//	rtt.go       which answers are RTT samples
//	check.go     what our own checks of a member have shown
//	shim.go      what its heartbeats say
//
// A function that depends on the other parts of the prober has a [finding.Cluster] among its arguments.
package evidence

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/finding"
)

// Collector gathers the evidence about all members.
type Collector struct {
	members  []member
	round    *round // Nil between rounds.
	schedule schedule
	lag      lagState
	// followsIntervals is set if every user of the prober has said how often it wants the members checked.
	followsIntervals bool
	// doubtsHeartbeats is set if most members have missed the latest round while the shims have lengthened their interval.
	// A heartbeat then makes no round count, and its member is checked instead. It could be the last heartbeat of a leader
	// whose host is lost, and the misses of the others would then only be the election.
	doubtsHeartbeats bool
}

// member holds no references, so assignment copies it.
type member struct {
	checks checkState
	shim   shimState
	rtt    rttEstimator
	demand demand
}

// New returns a collector without members.
func New(now time.Time) Collector {
	return Collector{
		schedule: schedule{lastCounted: now},
		lag:      lagState{began: now, due: now},
	}
}

// Add appends a member, whose shim is first sought at the given address.
func (c *Collector) Add(shimAddress string) {
	c.members = append(c.members, member{shim: shimState{address: shimAddress}})
}

// Keep leaves the members with these indexes, in this order.
func (c *Collector) Keep(indexes []int) {
	c.members = finding.Select(c.members, indexes)
	c.round = nil // New members would miss it without having been asked.
	c.Hurry()
}

// Fork returns a copy in which no check is in flight and no shim is connected.
func (c Collector) Fork() Collector {
	c.members, c.round = slices.Clone(c.members), nil
	for i := range c.members {
		mem := &c.members[i]
		mem.checks.lastAnswered, mem.rtt.connected = mem.checks.lastSent, false
		c.OnShimClosed(i)
	}
	return c
}

// anyVoter reports whether the evidence about a member that takes part in rounds matches.
func (c *Collector) anyVoter(cluster finding.Cluster, matches func(*member, finding.Member) bool) bool {
	for i, found := range cluster.Members {
		if found.Votes && matches(&c.members[i], found) {
			return true
		}
	}
	return false
}

// FailureReason says why a member does not pass. isExplained is false if our own checks have only timed out.
func (c *Collector) FailureReason(now time.Time, i int) (reason string, isExplained bool) {
	mem := &c.members[i]
	switch {
	case mem.shim.vouches(now):
		return "it has only just recovered", true
	case mem.shim.reportsNoQuorum(now) && mem.checks.lastSuccess.Before(mem.shim.lastHeartbeat):
		return "its shim says that it has no quorum: " + mem.shim.reason, mem.checks.failure.HasCause()
	case !mem.checks.failure.HasCause():
		return "no answer to a quorum check in time", false
	}
	return mem.checks.failure.String(), true
}
