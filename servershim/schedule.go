package servershim

import (
	"cmp"
	"math"
	"time"

	"github.com/quorumwise/quorumwise/servershim/internal/slowleader"
)

// The rules in this file say how often the shim calls its member.

const (
	checkInterval = 100 * time.Millisecond // between the starts of two quorum checks
	leastWindow   = 250 * time.Millisecond // two checks may be lost, or late
	askInterval   = 450 * time.Millisecond // least time between two looks at the member's status
	readInterval  = 500 * time.Millisecond // between two reads that need no other member

	// etcd logs each read that takes over 100 ms, and a follower's check takes two round trips between members. From
	// distantRoundTrip on, a check gets there as soon as it queues behind another one. Such a member is checked only
	// every distantInterval, and with [quietChecks].
	distantRoundTrip = 50 * time.Millisecond
	distantInterval  = 500 * time.Millisecond

	// minLearnerInterval leaves time for the member's metrics to confirm that it is a learner.
	minLearnerInterval = slowleader.SampleInterval * 3 / 2
	// maxLearnerInterval keeps refusals below 1 % of the Range calls, where etcd's standard alert begins.
	maxLearnerInterval = 15 * time.Second

	never = time.Duration(math.MaxInt64)
)

// distantPause is added to the check interval and to the window of a distant member, which is then checked every
// distantInterval. A member is distant if its fastest recent check took
// distantRoundTrip or more, because distance delays every check and a stall only some.
func (m *member) distantPause() time.Duration {
	if m.fastestTrip() < distantRoundTrip {
		return 0
	}
	return distantInterval - checkInterval
}

// fastestTrip is the shortest of the recent round trips, or zero before the first.
func (m *member) fastestTrip() (fastest time.Duration) {
	for _, trip := range m.recentTrips {
		if trip > 0 {
			fastest = min(cmp.Or(fastest, trip), trip)
		}
	}
	return fastest
}

// isOverdue reports whether the quorum check after the latest pass should have passed by now.
func (m *member) isOverdue(now time.Time) bool {
	return now.Sub(m.checked) > 2*checkInterval+m.distantPause()+m.fastestTrip()
}

// quorumCheckInterval is the time from the latest quorum check to the next.
func (m *member) quorumCheckInterval(now time.Time) time.Duration {
	switch {
	case m.isConfirmedLearner():
		// A learner refuses every check, and its metrics will show the promotion.
		return never
	case m.learner:
		// Only a check can show the promotion, which is most likely soon after the start.
		return min(max(m.refused.Sub(m.learnerSince), minLearnerInterval), maxLearnerInterval)
	case m.firstIsOut:
		// The member may be distant, and would then log every further check too.
		return distantInterval
	case m.isOverdue(now):
		return checkInterval
	default:
		return checkInterval + m.distantPause()
	}
}

// localReadInterval is the time from the latest serializable read to the next.
func (m *member) localReadInterval(now time.Time) time.Duration {
	switch {
	case m.refusesAllCalls():
		return never
	case m.isOverdue(now) && !m.isConfirmedLearner():
		// Frequent reads tell a member that does not answer from one without a majority.
		return checkInterval
	default:
		return readInterval
	}
}

func (m *member) isConfirmedLearner() bool { return m.learner && m.metricsSayLearner }

// refusesAllCalls is true of a learner that requires a login, because learners refuse logins too.
func (m *member) refusesAllCalls() bool { return m.isConfirmedLearner() && m.readRefused }
