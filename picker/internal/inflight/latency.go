package inflight

import (
	"sync/atomic"
	"time"
)

// A write that takes SlowWrite or more is slow, because a check of that length would miss the prober's deadline. After its
// response, the leader counts as slow instead of lost for twice that latency, by when the next response is due, but at most
// for MaxSlowCredit.
const (
	SlowWrite     = 100 * time.Millisecond
	MaxSlowCredit = 2 * time.Second
)

// WriteLatency describes the writes that a member has answered as the leader. It is safe for concurrent use.
type WriteLatency struct {
	last      atomic.Int64 // In nanoseconds.
	slowUntil atomic.Pointer[time.Time]
}

// Observe records the answer to a write.
func (l *WriteLatency) Observe(now time.Time, took time.Duration) {
	l.last.Store(int64(took))
	if took >= SlowWrite {
		l.slowUntil.Store(new(now.Add(min(2*took, MaxSlowCredit))))
	}
}

// Last returns the latency of the last write, or zero.
func (l *WriteLatency) Last() time.Duration { return time.Duration(l.last.Load()) }

// CommitsSlowly reports whether slowness, rather than a loss, explains the member's missed checks.
func (l *WriteLatency) CommitsSlowly(now time.Time) bool {
	until := l.slowUntil.Load()
	return until != nil && now.Before(*until) && l.Last() >= SlowWrite
}
