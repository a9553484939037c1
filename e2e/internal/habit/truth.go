package habit

import (
	"time"

	"github.com/quorumwise/quorumwise/prober"
)

// Truth is what the harness has really done, against which the judge holds what a client reports and loses.
type Truth struct {
	Members int
	RTT     time.Duration // from the clients to the members, and from there to the farthest peer
	Timers  Timers

	// Disturbed covers every fault and event that can make a call fail or a member look bad.
	Disturbed []Period
	// Impaired lists when a member certainly could not serve the client.
	Impaired []Impairment
	// Warnings are the causes that the deployment justifies without any fault.
	Warnings []prober.Cause
}

// Period includes both of its ends.
type Period struct{ From, To time.Time }

// Overlaps reports whether the period shares a moment with the time from one moment to another.
func (p Period) Overlaps(from, to time.Time) bool { return !p.From.After(to) && !p.To.Before(from) }

// Within returns the part of the period that lies in another. If there is none, its length is zero.
func (p Period) Within(other Period) Period {
	if p.From.Before(other.From) {
		p.From = other.From
	}
	if p.To.After(other.To) {
		p.To = other.To
	}
	return p
}

// Length is zero for a period that ends before it begins.
func (p Period) Length() time.Duration { return max(0, p.To.Sub(p.From)) }

// AllMembers is the ID in an [Impairment] of the whole cluster.
const AllMembers = 0

// Impairment is a time in which a member was cut off, frozen or down.
type Impairment struct {
	Member uint64
	Period
}

// Calm reports whether nothing was disturbed during the period, nor in the given time before it.
func (t Truth) Calm(during Period, settle time.Duration) bool {
	for _, d := range t.Disturbed {
		if d.Overlaps(during.From.Add(-settle), during.To) {
			return false
		}
	}
	return true
}

// ImpairedFor returns for how long the member had been impaired at a moment, or zero if it was not.
func (t Truth) ImpairedFor(member uint64, at time.Time) (longest time.Duration) {
	for _, i := range t.Impaired {
		if (i.Member == member || i.Member == AllMembers) && !at.After(i.To) {
			longest = max(longest, at.Sub(i.From))
		}
	}
	return longest
}
