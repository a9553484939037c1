package health

import (
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// This file tells a member that answers without a quorum from one that does not answer at all. The result only explains a
// failure to the operator. No verdict depends on it, which is why these pings are apart from those in followup.go.

// Contact says whether a member that misses its checks answers a ping.
type Contact int

// The values of Contact.
const (
	// ContactUnknown is for a member that passes its checks, or has not been pinged yet.
	ContactUnknown Contact = iota
	// Answers means that it has answered a ping, and still missed the round.
	Answers
	// Silent means that it has missed a round, and had not answered a ping by then either.
	Silent
)

// contactLead is how many misses before its ejection a member is pinged, so that the reason for the ejection has the result.
// A single miss is common under load, and causes no ping with the default stall tolerance.
const contactLead = 2

// contactState holds the latest ping of a member, and what the rounds have made of the pings.
type contactState struct {
	sent     time.Time
	inFlight bool
	answered time.Time // Zero unless it has been answered.
	inOutage bool      // No member had passed the latest round.
	shown    Contact
}

// UpdateContacts takes in a round, and returns the members to ping. Those are the ones that have missed it, if they are
// ejected or about to be, or if no member has passed a check for two rounds or [timing.Current]. Each gets at most one ping
// per [timing.Ping].
func (j *Judge) UpdateContacts(now time.Time, round finding.Round, roles []finding.Role) (members []int) {
	for i, result := range round.Results {
		mem := &j.members[i]
		c := &mem.contact
		if result.Passed || !roles[i].Votes {
			*c = contactState{inFlight: c.inFlight}
			continue
		}
		if result.Spared {
			continue
		}
		if !j.quorum.holds && !c.inOutage {
			*c = contactState{inFlight: c.inFlight} // An answer from before the outage says nothing about it.
		}
		// A shim reports an outage early. This ping has its result by the time that the outage is long enough to be logged.
		outageGoesOn := c.inOutage && !j.quorum.holds && j.quorum.hasHeld
		c.inOutage = !j.quorum.holds
		c.conclude(now, round.Started, result.PingDeadline)
		if c.mayPing(now) && (outageGoesOn || j.needsContact(now, mem.record)) {
			c.sent, c.inFlight, c.answered = now, true, time.Time{}
			members = append(members, i)
		}
	}
	return members
}

// mayPing allows one ping at a time, and one a second.
func (c *contactState) mayPing(now time.Time) bool {
	return !c.inFlight && now.Sub(c.sent) >= timing.Ping
}

func (j *Judge) needsContact(now time.Time, r record) bool {
	minOutage := timing.Current
	if !j.quorum.hasHeld {
		minOutage = timing.Memory / 2 // The members may be distant, or a whole fleet may be connecting. This is still in time for the warning checks_fail.
	}
	nearEjection := r.state == finding.Suspect && j.ejections.missesLeft(r) <= contactLead
	return nearEjection || r.state == finding.Unhealthy || j.quorum.outage(now) >= minOutage
}

// conclude is called at the end of a round that the member has missed.
func (c *contactState) conclude(now, roundStart time.Time, deadline time.Duration) {
	if c.sent.IsZero() {
		return
	}
	if c.answered.IsZero() {
		// After an earlier answer, a ping gets its whole timeout, so that a short delay does not change the reason back and forth.
		if isOverdue := c.shown != Answers && now.Sub(c.sent) >= deadline; isOverdue || !c.inFlight {
			c.shown = Silent
		}
		return
	}
	// A silent member that is thawed or reconnected answers the ping a moment before it passes a check. It must not be
	// described as running without a quorum, so it has to miss a whole round after its answer.
	if c.shown != Silent || c.answered.Before(roundStart) {
		c.shown = Answers
	}
}

// OnContact takes in the end of such a ping. It ignores one from before the member's latest pass.
func (j *Judge) OnContact(now time.Time, i int, answered bool) {
	c := &j.members[i].contact
	if c.inFlight = false; answered && !c.sent.IsZero() {
		c.answered = now
	}
}

// Contact returns what the pings have shown about a member.
func (j *Judge) Contact(i int) Contact { return j.members[i].contact.shown }
