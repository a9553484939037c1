package servershim

import (
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/servershim/internal/etcdmetrics"
	"github.com/quorumwise/quorumwise/servershim/internal/slowleader"
)

// member is what the shim knows of its member: what came of the calls to it. It has no clock and
// makes no calls.
type member struct {
	election time.Duration // election timeout of the cluster

	checked   time.Time          // when the newest quorum check that passed began; zero: none has
	failure   membership.Failure // why the newest check failed, if it did
	learner   bool               // by the newest check
	roundTrip time.Duration      // of quorum checks, smoothed
	measured  time.Time          // when the newest check that was measured ended

	said     membership.Report // what the member says of itself: ids, leader, term, alarms
	unsaid   error             // why it did not, when it was asked last
	asked    time.Time         // when that was
	term     uint64            // at which it was then
	read     time.Time         // when the newest read that passed began
	draining bool              // the shim is about to stop
	drained  bool              // by somebody who watches etcd.drain

	identified  bool // the member has answered, and its metrics were consulted before a check
	identifying bool // An attempt at that is in flight.
	firstIsOut  bool // the first check has not ended, so the distance to the other members is unknown

	recentTrips       [8]time.Duration // the latest measured round trips, newest first
	learnerSince      time.Time        // when the first of the checks that a learner refused began
	refused           time.Time        // when the latest of them began
	readRefused       bool             // etcd answered the latest read with a refusal for lack of a login
	metricsSayLearner bool             // by the latest attempt to read the metrics
	diskLatency       time.Duration    // zero: unknown
	leaderMoved       time.Time        // the start of the cool-down for leadership transfers
}

// passed takes in a quorum check that passed. It reports whether to ask for the member's status.
func (m *member) passed(began, ended time.Time, term uint64) (ask bool) {
	m.firstIsOut = false
	if began.After(m.checked) {
		m.checked, m.failure, m.learner = began, membership.Failure{}, false
	}
	if !began.Before(m.measured) { // checks overlap: of those that one stall has held up, one counts
		if m.measured.IsZero() {
			m.roundTrip = ended.Sub(began)
		}
		m.roundTrip += (ended.Sub(began) - m.roundTrip) / 8
		m.measured = ended
		copy(m.recentTrips[1:], m.recentTrips[:])
		m.recentTrips[0] = ended.Sub(began)
	}
	if ended.Sub(m.asked) < askInterval && term == m.term {
		return false
	}
	m.asked, m.term = ended, term
	return true
}

func (m *member) failed(began time.Time, r membership.Report, err error) {
	m.firstIsOut = false
	if !began.After(m.checked) {
		return
	}
	if r.Learner {
		m.refused = began
		if !m.learner {
			m.learnerSince = began
		}
	}
	m.learner = r.Learner
	m.failure = membership.FailureOf(err).After(m.failure)
	if !m.checked.IsZero() {
		m.failure = m.failure.AfterSuccess()
	}
}

// readPassed takes in a read that needs no other member. Without a quorum ids and the term come from here alone.
func (m *member) readPassed(began time.Time, r membership.Report) {
	m.read, m.readRefused = began, r.Member == 0
	if r.Member != 0 {
		m.said.Cluster, m.said.Member = r.Cluster, r.Member
	}
	if r.Term != 0 && r.Term != m.said.Term && began.After(m.asked) {
		m.said.Term, m.said.Leader = r.Term, 0
	}
}

// answered takes in what the member said of itself when it was asked then. The newest question counts
// and not the highest term, since a cluster that is built anew begins with a low one.
func (m *member) answered(asked time.Time, said membership.Report, err error) {
	if !asked.Equal(m.asked) {
		return
	}
	if membership.FailureOf(err).TimedOut() && m.term == m.said.Term {
		return // A slow disk delays Status, but a term has only one leader.
	}
	if m.unsaid = err; err == nil {
		m.said = said
	} else {
		m.said.Leader = 0 // it may have changed
	}
}

// beginIdentifying admits one attempt at a time, and reports whether the caller may make it. Further attempts would load
// a member that is already slow, and the failure of one could undo what another has found out.
func (m *member) beginIdentifying() bool {
	if m.identified || m.identifying {
		return false
	}
	m.identifying, m.firstIsOut = true, true
	return true
}

// identify takes in what the member's own metrics say before its first quorum check. The reading is empty if there are none.
// A learner is treated as if it had refused the check that was due then.
func (m *member) identify(due time.Time, own etcdmetrics.Reading) {
	m.identified, m.identifying = true, false
	if own.Learner {
		m.metricsSayLearner = true
		m.failed(due, membership.Report{Learner: true}, rpctypes.ErrGRPCNotSupportedForLearner)
	}
}

// sampled takes in the member's metrics. The reading is empty if they could not be read.
func (m *member) sampled(r etcdmetrics.Reading, diskLatency time.Duration) {
	if m.metricsSayLearner && !r.Learner {
		m.learner, m.identified = false, false // It was promoted or has stopped. Quorum checks resume and will tell.
	}
	m.metricsSayLearner, m.diskLatency = r.Learner, diskLatency
}

// longestElection is the time within which a cluster normally replaces a lost leader.
func (m *member) longestElection() time.Duration { return m.election * 5 / 2 }

// answers reports whether a call has passed lately, with a quorum or without.
func (m *member) answers(now time.Time) bool {
	return now.Sub(m.checked) <= readInterval || now.Sub(m.read) <= readInterval
}

// window is how old the newest quorum check may be. It grows with the way to the other members, so
// that a cluster across regions is not called lost.
//
// It is three round trips of a check, but at most one election timeout and at least 250 ms. Distant
// members get the 400 ms of their pause between checks on top, and a slow leader its allowance.
func (m *member) window() time.Duration {
	return max(leastWindow, min(3*m.roundTrip, m.election)) + m.distantPause() + m.slowLeaderAllowance()
}

// syncsPerCheck is how many fsyncs a check can wait for: two of the WAL and two of a backend commit.
const syncsPerCheck = 4

// slowLeaderAllowance keeps a leader with a slow disk from being reported as lost. Clients gain
// nothing by leaving it, and the writes that they would send through followers are silently
// dropped during a leadership transfer. A slow follower gets no allowance.
//
// The allowance is syncsPerCheck times the disk latency, up to one election timeout.
func (m *member) slowLeaderAllowance() time.Duration {
	if m.said.Leader != m.said.Member || m.said.Leader == 0 || !slowleader.CouldBeSlow(m.diskLatency) {
		return 0
	}
	return min(syncsPerCheck*m.diskLatency, m.election)
}

func (m *member) state(now time.Time) healthsvc.State {
	checkedWithin := func(d time.Duration) bool { return !m.checked.IsZero() && now.Sub(m.checked) <= d }
	s := healthsvc.State{Report: m.said, Checked: m.checked, RoundTrip: m.roundTrip, DiskLatency: m.diskLatency, LeaderMoved: m.leaderMoved}
	s.Learner, s.Draining, s.Quorum = m.learner, m.draining || m.drained, checkedWithin(m.window())
	s.Read = !s.Corrupt && m.servesReads(now)
	// In an election all members lose their quorum, and a client that cannot compare would leave all.
	s.Serving = !m.learner && !s.Draining && !s.Corrupt && checkedWithin(m.longestElection()+m.distantPause())
	if s.Quorum {
		s.Fault = membership.Explain(m.unsaid)
	} else {
		s.Reason, s.Answers = m.reason(), m.answersWithoutQuorum()
	}
	return s
}

// servesReads reports whether a serializable read has passed lately. Where the shim makes none,
// the member's metrics show that it is alive.
func (m *member) servesReads(now time.Time) bool {
	return m.refusesAllCalls() || now.Sub(m.read) <= readInterval+m.election
}

// answersWithoutQuorum reports whether reads have gone on passing after the quorum checks began to time out.
func (m *member) answersWithoutQuorum() bool { return !m.failure.HasCause() && m.isOverdue(m.read) }

// reason is why there is no quorum.
func (m *member) reason() string {
	switch {
	case m.failure.HasCause():
		return m.failure.String()
	case m.identifying && m.answersWithoutQuorum():
		return "the member answers, and the first quorum check waits for its metrics"
	case m.answersWithoutQuorum():
		return "the member answers, but does not reach a majority in time"
	case m.checked.IsZero():
		return "the member has not answered yet"
	default:
		return "no answer to a quorum check"
	}
}
