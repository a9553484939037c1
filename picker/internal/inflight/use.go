package inflight

import (
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
)

const (
	// callsCountFor is how long a connection counts as having calls. So an application that calls every few seconds does
	// not have to wake the policy each time.
	callsCountFor = 5 * time.Second
	// A connection is busy for busyFor after busyCalls have begun within busyWithin, which a ticker of 1 s does not reach.
	busyFor, busyCalls, busyWithin = time.Second, 2, 900 * time.Millisecond
	// streamsCountFor is how long after its start a stream counts, even if it has ended. So a run of short streams, as of
	// contended locks, does not wake the policy for each.
	streamsCountFor = 100 * time.Millisecond
)

// Use is what a connection carries and has seen lately. Package route derives from it how often members are checked.
type Use struct {
	Called bool // It has had a unary call.
	Busy   bool // It has more than one a second. Range reads take turns, so it may see only a share of the client's.
	// Unchecked is set if it has had a call that relies on the prober: a read that a member answers without a quorum, or a
	// write for which a check costs too much.
	Unchecked bool
	// ReadsLocally is set for a second after a serializable read. The next one goes to another member.
	ReadsLocally bool
	Late         bool // A call is late or has failed, see [lateness].
	Waits        bool // It has a stream or a long call, which is silent whether or not its member works.
	Renews       bool // It has a keepalive stream.
}

// exceeds reports whether u has something that the other lacks.
func (u Use) exceeds(other Use) bool {
	for _, pair := range [...][2]bool{
		{u.Called, other.Called}, {u.Busy, other.Busy}, {u.Unchecked, other.Unchecked},
		{u.ReadsLocally, other.ReadsLocally}, {u.Late, other.Late}, {u.Waits, other.Waits}, {u.Renews, other.Renews},
	} {
		if pair[0] && !pair[1] {
			return true
		}
	}
	return false
}

// usage holds when a connection has last had each kind of use.
type usage struct {
	lastCall, lastBusy, lastUnchecked, lastLocalRead, lastLate time.Time
	lastStream                                                 time.Time // When a call of the waitingKinds last began.
	countingSince                                              time.Time
	calls                                                      int // Since then.
	reported                                                   Use
}

// waitingKinds are the kinds for [Use.Waits].
var waitingKinds = []rpc.Kind{rpc.Watch, rpc.Download, rpc.Job, rpc.Blocking, rpc.Handover, rpc.Other}

// isAwaited reports whether a call is answered soon if its member works. Our own reads on behalf of a stream are left
// out, because the member of that stream is checked anyway.
func (c *Call) isAwaited() bool {
	isBrief := c.Repeatable() || c.Kind == rpc.Write || c.Kind == rpc.Check
	return isBrief && c.Required == nil
}

// noteStart takes in a call that has begun, and returns its use.
func (u *usage) noteStart(now time.Time, c *Call) Use {
	if !c.isAwaited() {
		use := Use{Renews: c.Kind == rpc.Keepalive, Waits: c.Kind != rpc.Keepalive && c.Required == nil}
		if use.Waits {
			u.lastStream = now
		}
		return use
	}
	if now.Sub(u.countingSince) >= busyWithin {
		u.countingSince, u.calls = now, 0
	}
	if c.Kind != rpc.Check {
		u.calls++
	}
	use := Use{Called: true, Busy: u.calls >= busyCalls, Unchecked: c.NeedsNoQuorum(), ReadsLocally: c.Serializable}
	u.note(now, use)
	return use
}

func (u *usage) note(now time.Time, use Use) {
	if use.Called {
		u.lastCall = now
	}
	if use.Busy {
		u.lastBusy = now
	}
	if use.Unchecked {
		u.lastUnchecked = now
	}
	if use.ReadsLocally {
		u.lastLocalRead = now
	}
	if use.Late {
		u.lastLate = now
	}
}

// NoteUse records a use that the calls in flight do not show. Only the fields that describe the recent past count.
func (m *Conn) NoteUse(now time.Time, use Use) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.usage.note(now, use)
	m.announceLocked(use)
}

// announceLocked wakes the policy if it has not been told about a use.
func (m *Conn) announceLocked(use Use) {
	if use.exceeds(m.usage.reported) && m.OnUse != nil {
		m.OnUse()
	}
}

// Use returns the use of the connection, and schedules a step for when that falls.
func (m *Conn) Use(wake *schedule.Schedule) Use {
	m.mu.Lock()
	defer m.mu.Unlock()
	u := &m.usage
	late := wake.WakeIfPending(u.lastLate.Add(lateFor))
	u.reported = Use{
		Called:       wake.WakeIfPending(u.lastCall.Add(callsCountFor)) || late,
		Busy:         wake.WakeIfPending(u.lastBusy.Add(busyFor)),
		Unchecked:    wake.WakeIfPending(u.lastUnchecked.Add(callsCountFor)),
		ReadsLocally: wake.WakeIfPending(u.lastLocalRead.Add(busyFor)),
		Late:         late,
		Waits:        m.Count(waitingKinds...) > 0 || wake.WakeIfPending(u.lastStream.Add(streamsCountFor)),
		Renews:       m.Count(rpc.Keepalive) > 0,
	}
	return u.reported
}
