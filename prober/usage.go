package prober

import (
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// This file expresses an older interface by [Handle.SetIntervals], for the programs that use it.

// Usage is how much a user depends on a member at the moment, see [Handle.SetUse].
type Usage int

const (
	// Unused means that the member carries nothing. It is checked rarely, and at once if another one misses.
	Unused Usage = iota
	// Quiet means that it carries streams. It is checked twice a second, or less with a higher stall tolerance.
	Quiet
	// Busy means that it gets calls. All members are then checked in every round, as a call can move to any.
	Busy
)

// interestLasts is how long [Handle.NoteInterest] has its effect.
const interestLasts = 3 * time.Minute

// SetUse is [Handle.SetIntervals] with the intervals that [Usage] describes. A member that is missing is [Unused].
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

// NoteInterest has all members checked at least twice a second for the next three minutes, whatever their intervals.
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
