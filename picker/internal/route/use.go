package route

import (
	"time"

	"github.com/quorumwise/quorumwise/prober"
)

// A connection is busy for busyAfterCall after a call has begun, and quiet until quietAfterCall. So an
// application that calls every few seconds does not have to wake the prober each time.
const busyAfterCall, quietAfterCall = time.Second, 5 * time.Second

// usage is what a connection has carried lately. The lock of its Conn guards it.
type usage struct {
	lastCall, lastInterest time.Time
	reported               prober.Usage
}

// use returns what a call in flight means for its connection. Our own reads on behalf of a stream add nothing.
func (c *call) use() prober.Usage {
	if c.required == nil && (c.repeatable() || c.kind == write || c.kind == barrier) {
		return prober.Busy
	}
	return prober.Quiet
}

// noteCallLocked has the policy report the use again if it has risen.
func (m *Conn) noteCallLocked(now time.Time, use prober.Usage) {
	if use == prober.Busy {
		m.usage.lastCall = now
	}
	if use > m.usage.reported && m.OnUse != nil {
		m.OnUse()
	}
}

// noteWaitingWrite counts a write that waits for the prober to wake.
func (m *Conn) noteWaitingWrite(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.noteCallLocked(now, prober.Busy)
}

// NoteInterest keeps the health of the member current for a while, because streams may be about to move there.
func (m *Conn) NoteInterest(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.usage.lastInterest = now
	m.noteCallLocked(now, prober.Quiet)
}

// Use returns how much the client depends on the connection, and schedules a step for when that falls.
func (m *Conn) Use(wake *Schedule) prober.Usage {
	m.mu.Lock()
	defer m.mu.Unlock()
	u := &m.usage
	switch {
	case wake.WaitUntil(u.lastCall.Add(busyAfterCall)):
		u.reported = prober.Busy
	case u.reported == prober.Busy && m.count(read, login, write, barrier) > 0:
		wake.WaitUntil(wake.now.Add(busyAfterCall))
	case m.newest != nil || len(m.lockKeys) > 0 || wake.WaitUntil(later(u.lastCall, u.lastInterest).Add(quietAfterCall)):
		u.reported = prober.Quiet
	default:
		u.reported = prober.Unused
	}
	return u.reported
}

// waking holds writes while the prober checks a member that it had spared, for at most leaderWait.
type waking struct{ since time.Time }

func (w *waking) holdsWrites(t Topology, wake *Schedule) bool {
	switch {
	case !t.Snapshot.Resting:
		w.since = time.Time{}
		return false
	case w.since.IsZero() && !t.Busy:
		return true
	case w.since.IsZero():
		w.since = wake.now
	}
	holds := wake.WaitUntil(w.since.Add(leaderWait))
	if !holds && !t.Busy {
		w.since = time.Time{}
	}
	return holds
}
