package evidence

import (
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// Heartbeat is one message of a shim.
type Heartbeat struct {
	Shim     string // The address that it came from.
	Report   membership.Report
	Interval time.Duration // When the next one is due.
}

// shimState is what a member's shim has reported.
type shimState struct {
	address       string // Where the latest heartbeat came from, accepted or not. Before that, where the search begins.
	lastHeartbeat time.Time
	interval      time.Duration
	quorum        bool      // According to the latest heartbeat.
	reason        string    // Why not, for display only.
	answers       bool      // See [membership.Report.Answers].
	vouchesUntil  time.Time // When the latest good heartbeat ceases, or has ceased, to replace checks.
}

func (s *shimState) record(now time.Time, beat Heartbeat) {
	s.lastHeartbeat, s.interval = now, beat.Interval
	s.quorum, s.reason, s.answers = beat.Report.Quorum, beat.Report.Reason, beat.Report.Answers
	if s.quorum {
		s.vouchesUntil = now.Add(s.interval + max(s.interval/2, timing.Deadline))
	} else if s.vouches(now) {
		s.vouchesUntil = now
	}
}

func (s shimState) present(now time.Time) bool { return now.Sub(s.lastHeartbeat) <= timing.Memory }

func (s shimState) reportsNoQuorum(now time.Time) bool { return s.present(now) && !s.quorum }

// saysMemberAnswers is false if the shim does not say. The member is then pinged like one without a shim.
func (s shimState) saysMemberAnswers(now time.Time) bool {
	return s.reportsNoQuorum(now) && s.answers
}

// vouches reports whether a good heartbeat lets the member pass a round without a check. It does so for one and a half
// heartbeat intervals, and for at least one interval plus 100 ms, unless a bad heartbeat follows.
//
// The end of that time is a *lapse*, which starts a round. The member is then checked like one without a shim, with at most
// one check in flight. So no member is ejected on the word of its shim alone.
func (s shimState) vouches(now time.Time) bool { return now.Before(s.vouchesUntil) }

// lapsedSince reports whether the shim has ceased to vouch after t, by a bad heartbeat or by silence.
func (s shimState) lapsedSince(now, t time.Time) bool {
	return !s.vouches(now) && s.vouchesUntil.After(t)
}

// HasShim reports whether a member's shim has sent a heartbeat lately.
func (c *Collector) HasShim(now time.Time, i int) bool { return c.members[i].shim.present(now) }

// ShimVouches reports whether a good heartbeat speaks for a member.
func (c *Collector) ShimVouches(now time.Time, i int) bool { return c.members[i].shim.vouches(now) }

// OnHeartbeat takes in a heartbeat if it may speak for the member, whose ID is given if it is known.
func (c *Collector) OnHeartbeat(now time.Time, i int, id membership.ID, beat Heartbeat) (accepted bool) {
	mem := &c.members[i]
	mem.shim.address = beat.Shim
	if !c.awaitsRTT(now, mem) && c.speaksFor(now, i, id, beat) {
		if !beat.Report.Quorum && !mem.shim.present(now) {
			c.CheckAll() // A shim that has never vouched cannot lapse, which would start a round.
		}
		mem.shim.record(now, beat)
		mem.demand.outdated = mem.demand.outdated && !beat.Report.Quorum
		return true
	}
	return false
}

// OnShimClosed lets checks take over without a miss.
func (c *Collector) OnShimClosed(i int) { c.members[i].shim.vouchesUntil = time.Time{} }

// awaitsRTT reports whether heartbeats must not replace checks yet, because the check after a lapse will need a
// deadline that suits this member. One that is checked rarely gets no second check for seconds, so a timely first answer
// is enough there.
func (c *Collector) awaitsRTT(now time.Time, mem *member) bool {
	firstAnswerSuffices := mem.demand.isRare() && mem.rtt.isTimelyWithoutSamples()
	return !mem.rtt.known() && !mem.shim.present(now) && !firstAnswerSuffices
}

// speaksFor reports whether a heartbeat is about this member. Several members can run on one host, where port 2378
// leads to the shim of only one of them.
//
// A heartbeat with a member ID must have this member's. One without an ID counts only if no other member has the same shim
// address, and only if it is good or an earlier heartbeat has counted within [timing.Memory].
func (c *Collector) speaksFor(now time.Time, i int, id membership.ID, beat Heartbeat) bool {
	switch {
	case beat.Report.Member != 0:
		return beat.Report.Member == id
	case !beat.Report.Quorum && !c.members[i].shim.present(now):
		return false // This shim knows nothing about its member: it has just started, or is stuck.
	}
	// A shim without a login may not know its member's ID.
	for other := range c.members {
		if other != i && c.members[other].shim.address == beat.Shim {
			return false
		}
	}
	return true
}

func (c *Collector) anyShimVouches(now time.Time, cluster finding.Cluster) bool {
	return c.anyVoter(cluster, func(mem *member, _ finding.Member) bool { return mem.shim.vouches(now) })
}

func (c *Collector) anyShimIsPresent(now time.Time, cluster finding.Cluster) bool {
	return c.anyVoter(cluster, func(mem *member, _ finding.Member) bool { return mem.shim.present(now) })
}

// isInCrowd reports whether so many clients listen that shims have lengthened their interval.
func (c *Collector) isInCrowd(now time.Time) bool {
	return c.crowdInterval(now) > healthsvc.ShortestInterval
}

// crowdInterval is the longest heartbeat interval. Shims lengthen it as listeners are added, so it is our measure of the
// number of clients. The value of a silent shim halves every few seconds, as those clients may be gone too.
func (c *Collector) crowdInterval(now time.Time) time.Duration {
	var longest time.Duration
	for i := range c.members {
		shim := &c.members[i].shim
		halvings := max(0, now.Sub(shim.lastHeartbeat)/timing.Memory)
		longest = max(longest, shim.interval>>halvings)
	}
	return longest
}
