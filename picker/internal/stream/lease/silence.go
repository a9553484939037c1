package lease

import (
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/schedule"
)

// minSilence is the shortest time without a response that counts as a silence. It is the interval at which clients repeat
// a renewal, so a response on their own connection can be that old too.
const minSilence = 500 * time.Millisecond

// minQueueing is how long a renewal must have waited outside of silences to show that its member cannot keep up.
const minQueueing = time.Second

// delay is what a renewal has met while it waited for its response.
type delay struct {
	silence     time.Duration // For how long the response may have been held up on its way.
	hasMetQueue bool          // This renewal, or one that was answered while it waited, has queued for minQueueing.
	queued      time.Duration // For how long it has waited outside of silences.
}

// threatens reports whether the queue has lasted for a third of a lease's TTL. Clients renew that often, so such a queue does
// not empty any more. A shorter one costs no lease.
func (d delay) threatens(ttl time.Duration) bool { return ttl > 0 && d.queued >= ttl/3 }

// sentRenewals holds the renewals that one attempt has sent and had no response to, oldest first. It has no lock, clock or I/O.
//
// It measures for how long each response may have been held up after etcd had renewed the lease. Only the *silences* of the
// attempt count, in which it owes a response and none arrives. While responses keep coming, a renewal waits in its member's
// queue, and the TTL has not begun yet.
type sentRenewals struct {
	queue        []*sentRenewal
	lastResponse time.Time
	lastQueued   time.Time // When a renewal was last answered that had queued for minQueueing.
}

type sentRenewal struct {
	renewal *renewal
	sent    time.Time
	silence time.Duration // How much of its wait has been in silences that have ended.
}

func (s *sentRenewals) isEmpty() bool { return len(s.queue) == 0 }

func (s *sentRenewals) oldest() *renewal { return s.queue[0].renewal }

func (s *sentRenewals) add(now time.Time, r *renewal) {
	s.queue = append(s.queue, &sentRenewal{renewal: r, sent: now})
}

// takeAnswered removes the renewal to which a response belongs.
func (s *sentRenewals) takeAnswered(now time.Time) (*renewal, delay) {
	if s.silentFor(now, s.queue[0]) >= minSilence {
		for _, waiting := range s.queue {
			waiting.silence += s.silentFor(now, waiting)
		}
	}
	s.lastResponse = now
	answered := shift(&s.queue)
	queued := now.Sub(answered.sent) - answered.silence
	if queued >= minQueueing {
		s.lastQueued = now
	}
	return answered.renewal, delay{silence: answered.silence, hasMetQueue: s.lastQueued.After(answered.sent), queued: queued}
}

// silentFor returns how long a renewal has waited since the latest response.
func (s *sentRenewals) silentFor(now time.Time, r *sentRenewal) time.Duration {
	return now.Sub(schedule.Later(s.lastResponse, r.sent))
}
