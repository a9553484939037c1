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
	// overrideCredit is how long a successful check outweighs a shim that is present but does not vouch. Such a shim is
	// often just short of CPU, and so is its member: checking that one in every round would eject it.
	overrideCredit = 2100 * time.Millisecond
)

// shimState is what a member's shim has reported.
type shimState struct {
	address       string // Where the latest heartbeat came from, accepted or not. Before that, where the search begins.
	lastHeartbeat time.Time
	interval      time.Duration
	overdue       time.Time // When the next heartbeat is too late.
	quorum        bool      // According to the latest heartbeat.
	reason        string    // Why not.
	vouchesUntil  time.Time // When the latest good heartbeat ceases, or has ceased, to replace checks.
	namedLeader   time.Time // The latest good heartbeat that named a leader. A shim without a login sends none.
	distrusted    bool      // Its stream ended or a check contradicted it, and no good heartbeat has come since.
}

func (s *shimState) record(now time.Time, beat heartbeat) {
	s.lastHeartbeat, s.interval = now, beat.interval
	s.overdue = now.Add(s.interval + max(s.interval/2, minHeartbeatSlack))
	s.quorum, s.reason = beat.report.Quorum, beat.report.Reason
	if !s.quorum {
		if s.vouches(now) {
			s.vouchesUntil = now
		}
		return
	}
	s.vouchesUntil, s.distrusted = s.overdue, false
	if beat.report.Leader != 0 {
		s.namedLeader = now
	}
}

func (s *shimState) distrust() { s.distrusted = true }

// contradict takes in a successful check. Before the first heartbeat it counts too: a shim can be wrong from the start.
func (s *shimState) contradict(now time.Time) {
	if !s.vouches(now) {
		s.distrust()
	}
}

func (s shimState) present(now time.Time) bool { return now.Sub(s.lastHeartbeat) <= shimAbsentAfter }
func (s shimState) silent(now time.Time) bool  { return !now.Before(s.overdue) }

// fellSilentAfter reports whether the heartbeats stopped later than t. Even from a wrong shim that is news: its host may
// be gone.
func (s shimState) fellSilentAfter(now, t time.Time) bool {
	return s.silent(now) && s.overdue.After(t)
}

// vouches reports whether a good heartbeat lets the member pass a round without a check.
func (s shimState) vouches(now time.Time) bool { return now.Before(s.vouchesUntil) }

// trusted reports whether the lack of a good heartbeat lets the member miss a round without a check.
func (s shimState) trusted(now time.Time) bool { return s.present(now) && !s.distrusted }

// accuses reports whether a trusted shim says that the member has no quorum.
func (s shimState) accuses(now time.Time) bool { return s.trusted(now) && !s.quorum }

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

// hasCredit reports whether an earlier successful check outweighs a member's shim in the round that starts at the given time.
func (m *machine) hasCredit(at time.Time, mem *member) bool {
	if !mem.shim.present(at) || mem.shim.trusted(at) || mem.shim.fellSilentAfter(at, mem.checks.lastSuccess) {
		return false
	}
	return at.Sub(mem.checks.lastSuccess) < overrideCredit
}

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
