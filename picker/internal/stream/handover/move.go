package handover

import (
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

const (
	// noLeaderGrace is how long a move is retried after "no leader". It is as long as etcd keeps an established stream that
	// requires a leader while it has none: three default election timeouts.
	noLeaderGrace = 3 * time.Second
	// maxAttemptGap is the longest time between two attempts of one move. A later attempt begins a new move.
	maxAttemptGap = time.Second
)

// Move is a series of attempts to replace a stream, up to one of them. Each attempt keeps its own value. The zero value is
// for the first attempt of a stream, which the caller has opened.
type Move struct {
	began  time.Time // When the first attempt of the series began.
	latest time.Time // When this attempt began, or the time given to [Move.Continue].
}

// Next returns the value for an attempt that begins now, given that of the previous attempt.
func (m Move) Next(now time.Time) Move {
	if now.Sub(m.latest) > maxAttemptGap {
		m.began = now
	}
	return Move{began: m.began, latest: now}
}

// Continue returns the value for a move that has just met "no leader", and still waits for one. The retry then belongs to
// the same move, however long the failed attempt has lasted. As a new move, it would wait for a second noLeaderGrace.
func (m Move) Continue(now time.Time) Move { return Move{began: m.began, latest: now} }

// IsZero reports whether the attempt belongs to no move, because it opens the stream for its caller.
func (m Move) IsZero() bool { return m.began.IsZero() }

// IsFirstAttempt reports whether this attempt has begun the move.
func (m Move) IsFirstAttempt() bool { return m.began.Equal(m.latest) }

// AwaitsLeader reports whether an attempt that has failed with err should be retried because a leader may be elected soon.
// That is so for the error "no leader", until noLeaderGrace after the start of the move.
//
// A member without a leader rejects new streams that require one, even in the few milliseconds of a leader transfer. But
// the caller has not opened a new stream, so it must not get that error sooner than it would on its established one.
func (m Move) AwaitsLeader(now time.Time, err error) bool {
	return rpc.IsNoLeader(err) && now.Sub(m.began) < noLeaderGrace
}
