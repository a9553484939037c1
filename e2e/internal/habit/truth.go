package habit

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/prober"
)

// Truth is what the harness has really done, against which the judge holds what a client reports and loses.
type Truth struct {
	Members int
	RTT     time.Duration // between the clients and the members

	// Disturbed covers every fault and event that can make a call fail or a member look bad.
	Disturbed []Period
	// Impaired lists when a member certainly could not serve the client.
	Impaired []Impairment
	// Unconnected is when the gateway could connect to no member, so that calls waited until their deadline.
	Unconnected []Period
	// Warnings are the causes that the deployment justifies without any fault.
	Warnings []prober.Cause
}

// Period includes both of its ends.
type Period struct{ From, To time.Time }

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
		if !d.From.After(during.To) && !d.To.Add(settle).Before(during.From) {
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

// HoldsCall reports whether the gateway had no member for the unary call of a raw stub that began at this time.
// A direct connection fails such a call at once, and clientv3 waits either way.
func (t Truth) HoldsCall(kind Kind, began time.Time) bool {
	isUnary := kind == StubGet || kind == StubPut || kind == StubRereader
	return isUnary && slices.ContainsFunc(t.Unconnected, func(p Period) bool { return !began.Before(p.From) && began.Before(p.To) })
}
