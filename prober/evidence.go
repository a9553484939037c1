package prober

import (
	"time"

	"github.com/quorumwise/quorumwise/membership"
)

const (
	// minHeartbeatSlack is how late a heartbeat may always be. With long intervals it is half an interval.
	minHeartbeatSlack = 100 * time.Millisecond
	// shimAbsentAfter is how long a shim is silent before its member is treated as having none.
	shimAbsentAfter = 5 * time.Second
)

// shimState is what a member's shim has reported.
type shimState struct {
	address       string // Where the latest heartbeat came from, accepted or not. Before that, where the search begins.
	lastHeartbeat time.Time
	interval      time.Duration
	quorum        bool      // According to the latest heartbeat.
	reason        string    // Why not.
	vouchesUntil  time.Time // When the latest good heartbeat ceases, or has ceased, to replace checks.
	namedLeader   time.Time // The latest good heartbeat that named a leader. A shim without a login sends none.
}

func (s *shimState) record(now time.Time, beat heartbeat) {
	s.lastHeartbeat, s.interval = now, beat.interval
	s.quorum, s.reason = beat.report.Quorum, beat.report.Reason
	if !s.quorum {
		if s.vouches(now) {
			s.vouchesUntil = now
		}
		return
	}
	s.vouchesUntil = now.Add(s.interval + max(s.interval/2, minHeartbeatSlack))
	if beat.report.Leader != 0 {
		s.namedLeader = now
	}
}

func (s shimState) present(now time.Time) bool { return now.Sub(s.lastHeartbeat) <= shimAbsentAfter }

// lapsedSince reports whether the shim has ceased to vouch after t, by a bad heartbeat or by silence.
func (s shimState) lapsedSince(now, t time.Time) bool {
	return !s.vouches(now) && s.vouchesUntil.After(t)
}

// vouches reports whether a good heartbeat lets the member pass a round without a check.
func (s shimState) vouches(now time.Time) bool { return now.Before(s.vouchesUntil) }

// replacesStatus reports whether heartbeats tell us the leader and the alarms.
func (s shimState) replacesStatus(now time.Time) bool {
	return now.Sub(s.namedLeader) <= shimAbsentAfter
}

// acceptsHeartbeat reports whether a heartbeat may speak for a member. Several members can run on one host, where
// port 2378 leads to the shim of only one of them.
func (m *machine) acceptsHeartbeat(now time.Time, mem *member, beat heartbeat) bool {
	// An unused member gets no second check, from which its RTT would be known. See needsRemeasuring.
	firstAnswerSuffices := mem.shim.present(now) || m.use.followed && mem.use == Unused && mem.rtt.isTimelyWithoutSamples()
	switch {
	case !mem.rtt.known() && !firstAnswerSuffices:
		return false // A confirming check will need a deadline that suits this member.
	case beat.report.Member != 0:
		return beat.report.Member == mem.facts.id
	case !beat.report.Quorum && !mem.shim.present(now):
		return false // This shim knows nothing about its member: it has just started, or is stuck.
	}
	// A shim without a login may not know its member's ID.
	return m.find(func(other *member) bool { return other != mem && other.shim.address == beat.shim }) == nil
}

// checkState is what our own quorum checks of a member have shown.
type checkState struct {
	lastSent     time.Time
	lastAnswered time.Time          // When the newest check that has ended was sent.
	lastSuccess  time.Time          // When one last succeeded, even late. Zero if one has missed its round since.
	failure      membership.Failure // Why the latest one failed, if it did.
}

func (c *checkState) record(now time.Time, result checkResult) {
	if result.sent.Before(c.lastAnswered) {
		return // A newer check has overtaken this one.
	}
	c.lastAnswered = result.sent
	if result.err == nil {
		c.lastSuccess, c.failure = now, membership.Failure{}
		return
	}
	c.lastSuccess = time.Time{}
	c.failure = membership.FailureOf(result.err).After(c.failure)
}

// expire takes in that a round has ended without the answer to the newest check.
func (c *checkState) expire() {
	if c.lastSuccess.Before(c.lastSent) {
		c.lastSuccess = time.Time{}
	}
}

func (c checkState) inFlight() bool { return c.lastSent.After(c.lastAnswered) }

func (m *machine) anyShimVouches(now time.Time) bool {
	return m.anyVoter(func(mem *member) bool { return mem.shim.vouches(now) })
}

// crowdInterval is the longest heartbeat interval. Shims lengthen it as listeners are added, so it is our measure of the
// number of clients. The value of a silent shim halves every shimAbsentAfter, as those clients may be gone too.
func (m *machine) crowdInterval(now time.Time) time.Duration {
	var longest time.Duration
	for _, mem := range m.members {
		halvings := max(0, now.Sub(mem.shim.lastHeartbeat)/shimAbsentAfter)
		longest = max(longest, mem.shim.interval>>halvings)
	}
	return longest
}
