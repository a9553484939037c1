package route

import "time"

// IdleRefresh is how long the loop sleeps when no rule waits for a deadline.
const IdleRefresh = time.Hour

// minSleep keeps the loop from spinning on a deadline that follows the kernel's coarse clock, as that of the last
// received byte does.
const minSleep = time.Millisecond

// Schedule collects the earliest moment at which a pure decision could turn out differently.
type Schedule struct{ now, Next time.Time }

func NewSchedule(now time.Time) Schedule { return Schedule{now: now, Next: now.Add(IdleRefresh)} }

// WaitUntil reports whether the deadline is still ahead, and if so schedules a step for it.
func (s *Schedule) WaitUntil(deadline time.Time) bool {
	if !deadline.After(s.now) {
		return false
	}
	s.Next = earlier(s.Next, later(deadline, s.now.Add(minSleep)))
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
