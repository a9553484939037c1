package lease

import "time"

const (
	// maxLag is how long a renewal may queue behind others before a follower counts as too slow for the stream.
	maxLag = 500 * time.Millisecond
	// returnTimeout is how long the leader has to take the stream over.
	returnTimeout = 2 * time.Second
	// minReturnPause and maxReturnPause bound the time between two returns in one term.
	minReturnPause, maxReturnPause = returnTimeout, 30 * time.Second
)

// returnPolicy decides when a stream at a follower opens a replacement at the leader. It has no lock, clock or I/O.
type returnPolicy struct {
	servedInTerm uint64 // The latest term in which the stream has been at the leader.

	// These describe the latest return.
	term  uint64
	began time.Time
	pause time.Duration // The next return in the same term has to wait for that long.
}

// hasLeft reports whether the stream has been at the leader of this term before. A fault has then driven it away, and may
// still be there, as on a link that loses packets.
func (p *returnPolicy) hasLeft(term uint64) bool { return term == p.servedInTerm }

// isDue reports whether a return may begin. lag is the wait of the oldest pending renewal.
//
// A stream that has left this leader goes back only if the follower cannot keep up with it. Returns that fail back off,
// because a leader that has forgotten the stream's token refuses them all.
func (p *returnPolicy) isDue(now time.Time, term uint64, lag time.Duration) bool {
	if p.hasLeft(term) && lag < maxLag {
		return false
	}
	return term != p.term || now.Sub(p.began) >= p.pause
}

// noteReturn doubles the pause, unless the previous return was in another term or long ago.
func (p *returnPolicy) noteReturn(now time.Time, term uint64) {
	pause := minReturnPause
	if term == p.term && now.Sub(p.began) < 2*maxReturnPause {
		pause = min(2*p.pause, maxReturnPause)
	}
	p.term = term
	p.began = now
	p.pause = pause
}

// succeeds reports whether a response from the leader completes the latest return. A leader that the stream has left has to
// be faster than the follower.
func (p *returnPolicy) succeeds(isFirstResponse bool) bool {
	return isFirstResponse || !p.hasLeft(p.term)
}

// hasTimedOut reports whether the latest return should be given up.
func (p *returnPolicy) hasTimedOut(now time.Time) bool { return now.Sub(p.began) >= returnTimeout }
