package reopen

import "time"

const (
	// noLeaderGrace is how long a move is retried after "no leader". It is as long as etcd keeps an established stream that
	// requires a leader while it has none: three default election timeouts. So if a member crashes in an outage, its streams
	// hear of the outage that much later.
	noLeaderGrace = 3 * time.Second
	// maxAttemptGap is the longest time between two attempts of one move. A later attempt begins a new move.
	maxAttemptGap = time.Second
)

// move is a series of attempts to replace a stream, up to one of them. Each attempt keeps its own value. The zero value is
// for the attempts that open a stream for its caller.
type move struct {
	began  time.Time // When the first attempt of the series began.
	latest time.Time // When this attempt began, or the time given to [move.continued].
}

// next returns the value for an attempt that begins now, given that of the previous attempt.
func (m move) next(now time.Time) move {
	if now.Sub(m.latest) > maxAttemptGap {
		m.began = now
	}
	return m.continued(now)
}

// continued returns the value for a move that has just met "no leader", and still waits for one. The retry then belongs to
// the same move, however long the failed attempt has lasted. As a new move, it would wait for a second noLeaderGrace.
func (m move) continued(now time.Time) move { return move{began: m.began, latest: now} }

// awaitsLeader reports whether an attempt that has failed with "no leader" should be retried.
//
// A member without a leader rejects new streams that require one, even in the few milliseconds of a leader transfer. But
// the caller has not opened a new stream, so it must not get that error sooner than it would on its established one.
func (m move) awaitsLeader(now time.Time) bool { return now.Sub(m.began) < noLeaderGrace }
