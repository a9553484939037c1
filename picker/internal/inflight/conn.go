package inflight

import (
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/dial"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// Conn is a connection of a policy, across reconnects, with the calls in flight on it. Several can
// lead to one etcd member.
type Conn struct {
	Address string
	OnUse   func() // It is called for a new [Use], a new term or a shortage of streams, and must not block. It may be nil.

	Quorum    Quorum
	Changes   Changes
	Writes    WriteLatency
	Streams   StreamLimit
	IsEjected atomic.Bool                  // As of the latest step.
	Progress  atomic.Pointer[Progress]     // The latest reply on any of its watch streams.
	Incidents atomic.Pointer[incident.Log] // That of the policy, as of the latest step.

	inFlight [rpc.Kinds]atomic.Int32
	ranges   atomic.Int32                // How many of those calls read a range.
	pooled   atomic.Int32                // How many of them are [Call.IsPooled], on any socket.
	socket   atomic.Pointer[dial.Socket] // The newest.

	mu       sync.Mutex // Guards the following.
	usage    usage
	lateness lateness
	reads    readTimes
	newest   *send // The head of the list of calls in flight.
}

// Progress is the reply to a progress request.
type Progress struct {
	Requested time.Time
	Revision  int64
}

// Dialed records the newest socket and returns the connection that gRPC should use.
func (m *Conn) Dialed(conn net.Conn) net.Conn {
	socket, observed := dial.Observe(conn)
	socket.Needed = m.isNeeded
	socket.OnReset = func() {
		m.Debug("a connection is reset, so that a write which its caller has given up cannot arrive late")
	}
	m.socket.Store(socket)
	return observed
}

// Debug logs a decision about the connection.
func (m *Conn) Debug(message string, attrs ...slog.Attr) {
	m.Incidents.Load().Debug(message, append([]slog.Attr{slog.String("endpoint", m.Address)}, attrs...)...)
}

// Socket returns the newest socket, or nil.
func (m *Conn) Socket() *dial.Socket { return m.socket.Load() }

// LastReceived returns when the newest socket last received a byte.
func (m *Conn) LastReceived() time.Time {
	if socket := m.Socket(); socket != nil {
		return socket.LastReceived()
	}
	return time.Time{}
}

func (m *Conn) add(s *send) {
	c := s.call
	m.inFlight[c.Kind].Add(1)
	if c.Ranged {
		m.ranges.Add(1)
	}
	if c.IsPooled() {
		m.pooled.Add(1)
	}
	if c.Stream != nil && m.Streams.take(s) && m.OnUse != nil {
		m.OnUse()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if s.older = m.newest; s.older != nil {
		s.older.newer = s
	}
	m.newest = s
	m.announceLocked(m.usage.noteStart(s.placed.Started, c))
	if c.isAwaited() {
		m.awaitLocked(s)
	}
	if c.isLatencySample() {
		m.reads.onStart(s.placed.Started)
	}
}

func (m *Conn) remove(s *send, err error) {
	m.inFlight[s.call.Kind].Add(-1)
	if s.call.Ranged {
		m.ranges.Add(-1)
	}
	if s.call.IsPooled() {
		m.pooled.Add(-1)
	}
	if s.call.Stream != nil && m.Streams.release(s) && s.placed.Policy != nil {
		s.placed.Policy.NoteRoom()
	}
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if s.older != nil {
		s.older.newer = s.newer
	}
	if s.newer != nil {
		s.newer.older = s.older
	} else {
		m.newest = s.older
	}
	s.older, s.newer = nil, nil
	m.noteEndLocked(now, s, err)
	if s.call.isLatencySample() {
		m.reads.onEnd(now, s, err)
	}
}

// calls lists the calls in flight that have not been ended.
func (m *Conn) calls() []CallState {
	m.mu.Lock()
	defer m.mu.Unlock()
	var calls []CallState
	for s := m.newest; s != nil; s = s.older {
		if s.call.Err() == nil {
			calls = append(calls, s.state())
		}
	}
	return calls
}

// Count returns how many calls of the given kinds are in flight.
func (m *Conn) Count(of ...rpc.Kind) (n int32) {
	for _, k := range of {
		n += m.inFlight[k].Load()
	}
	return n
}

// Ranges returns how many reads of ranges are in flight.
func (m *Conn) Ranges() int32 { return m.ranges.Load() }

// PooledStreams returns how many calls are [Call.IsPooled]. It includes those on a socket that a proxy has replaced, because
// they need room as soon as they move.
func (m *Conn) PooledStreams() int32 { return m.pooled.Load() }

// Busy reports whether calls are in flight.
func (m *Conn) Busy() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.newest != nil
}

// IsOwedAnAnswer reports whether a call is in flight, or has ended without a byte coming back.
func (m *Conn) IsOwedAnAnswer() bool {
	received := m.LastReceived()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.newest != nil || m.usage.lastCall.After(received)
}

// Pace says how a member has been answering.
type Pace struct {
	LastServed time.Time     // See [Quorum.LastServed].
	UsualRead  time.Duration // The smoothed latency of its answered reads. One stall hardly raises it.
}

// Pace returns the current state.
func (m *Conn) Pace() Pace {
	served := m.Quorum.LastServed()
	m.mu.Lock()
	defer m.mu.Unlock()
	return Pace{LastServed: served, UsualRead: m.lateness.usual[rpc.Read]}
}

// Traffic is what is in flight on one connection.
type Traffic struct {
	Calls        []CallState
	LastReceived time.Time // When the connection last received a byte.
	LastBulk     time.Time // See [dial.Socket.SampleBulk].
	Pace         Pace
}

// SampleTraffic returns a copy of what is in flight. The policy calls it once in each step.
func (m *Conn) SampleTraffic() Traffic {
	t := Traffic{Calls: m.calls(), Pace: m.Pace()}
	if socket := m.Socket(); socket != nil && len(t.Calls) > 0 {
		t.LastReceived = socket.LastReceived()
		t.LastBulk = socket.SampleBulk()
	}
	return t
}

// isNeeded reports whether a reset of the socket would fail a call that somebody waits for, and that cannot be repeated.
// Stopping a late write is not worth another caller's call. A watch does not hold the reset back, because it can stay on
// its member for as long as the outage lasts.
func (m *Conn) isNeeded() bool {
	return slices.ContainsFunc(m.calls(), func(c CallState) bool {
		continuesElsewhere := c.Reopenable() || c.Mover != nil && m.IsEjected.Load()
		return !c.Repeatable() && !continuesElsewhere && c.Kind != rpc.Check
	})
}

// AbandonWrite keeps a write that its caller has given up from arriving late, see [dial.Socket.AbandonWrite].
func (m *Conn) AbandonWrite() {
	if socket := m.Socket(); socket != nil {
		socket.AbandonWrite()
	}
}

// CloseWithin is for a connection that gRPC is about to close. It ends whatever is left of it after the timeout.
func (m *Conn) CloseWithin(timeout time.Duration, why error) {
	m.stopLatenessTimer()
	if len(m.calls()) > 0 {
		time.AfterFunc(timeout, func() { m.Close(why) })
	} else if socket := m.Socket(); socket != nil {
		socket.AbortUnlessClosedWithin(timeout)
	}
}

// Close ends the calls and resets the socket. It is for a connection that the policy no longer has.
func (m *Conn) Close(why error) {
	for _, state := range m.calls() {
		state.Call.End(why)
	}
	if socket := m.socket.Swap(nil); socket != nil {
		socket.Abort()
	}
}
