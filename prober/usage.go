package prober

import (
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// This file expresses an older interface by [Handle.SetIntervals], for the programs that use it.

// Usage describes how much a caller currently depends on a member. [Handle.SetUse] derives the check intervals from it.
//
// Deprecated: Use [Handle.SetIntervals].
type Usage int

const (
	// Unused means that the caller has no calls or streams on the member. The member is checked every 20 s, and at once
	// if another member misses a check.
	Unused Usage = iota
	// Quiet means that the caller has only streams on the member. The member is checked twice a second, or less often
	// if the stall tolerance is above its default.
	Quiet
	// Busy means that the caller is sending calls to the member. All members are then checked every 250 ms, because a
	// call can fail over to any of them.
	Busy
)

// interestLasts is how long [Handle.NoteInterest] has its effect.
const interestLasts = 3 * time.Minute

// SetUse calls [Handle.SetIntervals] with the intervals that belong to each [Usage]. Members that are not in the map
// count as [Unused].
//
// Deprecated: Use [Handle.SetIntervals].
func (h *Handle) SetUse(uses map[Endpoint]Usage) {
	h.SetIntervals(intervalsOf(uses, h.prober().config.StallTolerance))
}

func intervalsOf(uses map[Endpoint]Usage, stallTolerance time.Duration) (all time.Duration, members map[Endpoint]time.Duration) {
	all, members = timing.Idle, make(map[Endpoint]time.Duration)
	for e, use := range uses {
		if use >= Busy {
			all = timing.Round
		} else if use == Quiet {
			members[e] = time.Duration(float64(timing.Current) * max(1, float64(stallTolerance)/float64(DefaultStallTolerance)))
		}
	}
	return all, members
}

// NoteInterest makes the prober check all members at least twice a second for the next three minutes, even if
// [Handle.SetIntervals] has set longer intervals.
//
// Deprecated: Use [Handle.SetIntervals], or [Handle.CheckNow] for one check.
func (h *Handle) NoteInterest() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return
	}
	h.stopInterestLocked()
	var interest *time.Timer
	interest = time.AfterFunc(interestLasts, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.interest == interest {
			h.interest = nil
			h.reportLocked()
		}
	})
	h.interest = interest
	h.reportLocked()
}

func (h *Handle) stopInterestLocked() {
	if h.interest != nil {
		h.interest.Stop()
		h.interest = nil
	}
}
