package picker

import "time"

// idleRefresh is how long the loop sleeps when no rule waits for a deadline.
const idleRefresh = time.Hour

// schedule collects the earliest moment at which a pure decision could turn out differently.
type schedule struct{ now, next time.Time }

func newSchedule(now time.Time) schedule { return schedule{now: now, next: now.Add(idleRefresh)} }

// waitUntil reports whether the deadline is still ahead, and if so schedules a step for it.
func (s *schedule) waitUntil(deadline time.Time) bool {
	if !deadline.After(s.now) {
		return false
	}
	s.next = earlier(s.next, deadline)
	return true
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
