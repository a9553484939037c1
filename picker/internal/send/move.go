package send

import (
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

const (
	// noLeaderGrace is how long etcd keeps a stream that requires a leader while it has none: three default election timeouts.
	noLeaderGrace = 3 * time.Second
	// maxAttemptGap is the longest time between two attempts of one move.
	maxAttemptGap = time.Second
)

// Move is a series of attempts to replace a stream, as of one of them. The zero value is for the caller's own stream.
type Move struct{ began, latest time.Time }

// Next returns the move of an attempt that begins now.
func (m Move) Next(now time.Time) Move {
	if now.Sub(m.latest) > maxAttemptGap {
		m.began = now
	}
	return Move{began: m.began, latest: now}
}

// IsFirstAttempt reports whether the move has only just begun.
func (m Move) IsFirstAttempt() bool { return m.began.Equal(m.latest) }

// AwaitsLeader reports whether to try again after "no leader". A member refuses new streams even in the few
// milliseconds of a leader transfer, but to the caller a replacement is the stream that it already has.
func (m Move) AwaitsLeader(now time.Time, err error) bool {
	return rpc.IsNoLeader(err) && now.Sub(m.began) < noLeaderGrace
}
