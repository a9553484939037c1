// Package schedule is for the picker's pure rules, and lets them say when they have to be applied again.
package schedule

import "time"

// IdleRefresh is how long the loop sleeps when no rule waits for a deadline.
const IdleRefresh = time.Hour

// minSleep keeps the loop from spinning on a deadline that follows the kernel's coarse clock, as that of the last
// received byte does.
const minSleep = time.Millisecond

// Schedule collects the earliest moment at which a pure decision could turn out differently.
type Schedule struct{ Now, Next time.Time }

// New returns a schedule on which nothing is due.
func New(now time.Time) Schedule { return Schedule{Now: now, Next: now.Add(IdleRefresh)} }

// WakeIfPending reports whether the deadline is still ahead, and if so schedules a step for it.
func (s *Schedule) WakeIfPending(deadline time.Time) bool {
	if !deadline.After(s.Now) {
		return false
	}
	s.Next = Earlier(s.Next, Later(deadline, s.Now.Add(minSleep)))
	return true
}

// Earlier returns the earlier of two times.
func Earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// Later returns the later of two times.
func Later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
