package picker

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// member is one endpoint of a policy: its connection, and the calls in flight on it.
type member struct {
	address string

	// The policy's goroutine owns these.
	lost  time.Time     // since when there is no connection
	tried bool          // to connect, with or without success
	left  time.Time     // the beginning of the state for which the connection was closed
	away  time.Duration // how long it took to answer the newest connection

	inFlight [kinds]atomic.Int32
	usual    atomic.Int64 // how long linearizable reads take, smoothed, in nanoseconds

	mu    sync.Mutex
	conn  net.Conn  // the newest
	made  time.Time // when it was; zero: it has been answered
	calls *call     // the newest of a list
}

// begins puts a call into the list until gRPC is done with it.
func (m *member) begins(c *call, now time.Time) {
	m.inFlight[c.kind].Add(1)
	m.mu.Lock()
	defer m.mu.Unlock()
	c.begun, c.member = now, m
	if c.before = m.calls; c.before != nil {
		c.before.after = c
	}
	m.calls = c
}

// ends takes it from the list.
func (m *member) ends(c *call) {
	m.inFlight[c.kind].Add(-1)
	m.mu.Lock()
	defer m.mu.Unlock()
	if c.before != nil {
		c.before.after = c.after
	}
	if c.after != nil {
		c.after.before = c.before
	} else {
		m.calls = c.before
	}
	c.before, c.after = nil, nil
}

// endCalls ends those of a kind that began before a moment.
func (m *member) endCalls(k kind, before time.Time, why error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for c := m.calls; c != nil; c = c.before {
		if c.kind == k && c.begun.Before(before) {
			c.end(why)
		}
	}
}

// took learns how long a linearizable read took.
func (m *member) took(d time.Duration) {
	usual := time.Duration(m.usual.Load())
	if usual == 0 {
		usual = d
	}
	m.usual.Store(int64(usual + (d-usual)/8)) // that two do so at once does no harm
}

// count is how many calls of some kinds are in flight.
func (m *member) count(some ...kind) (n int32) {
	for _, k := range some {
		n += m.inFlight[k].Load()
	}
	return n
}

// answered learns how far the member is, as its newest connection is ready.
func (m *member) answered(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.made.IsZero() {
		m.away, m.made = now.Sub(m.made), time.Time{}
	}
}

// disconnect ends all calls, and the connection aside, since that can take a while. gRPC connects again. What the
// system still holds is not sent: there may be writes in it.
func (m *member) disconnect(why error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for c := m.calls; c != nil; c = c.before {
		c.end(why)
	}
	if m.conn != nil {
		if tcp, ok := m.conn.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0)
		}
		_ = m.conn.SetDeadline(time.Unix(1, 0))
		go m.conn.Close()
	}
	m.conn = nil
}

// dialed records the member's newest connection, so that disconnect can close it.
func (m *member) dialed(conn net.Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.conn, m.made = conn, time.Now()
}
