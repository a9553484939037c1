package route

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/dial"
)

// Conn is a connection of a policy, across reconnects, with the calls in flight on it. Several can
// lead to one etcd member.
type Conn struct {
	Address string

	leaving       atomic.Bool // the loop wants its streams elsewhere
	inFlight      [kinds]atomic.Int32
	readLatency   atomic.Int64              // of point reads, smoothed, in nanoseconds
	writeLatency  atomic.Int64              // of the last write that it took as the leader, in nanoseconds
	slowUntil     atomic.Pointer[time.Time] // see observeWrite
	barrierPassed atomic.Pointer[time.Time] // when it last answered a barrier read
	runningSince  atomic.Pointer[time.Time] // of its cluster, see runningSince
	socket        atomic.Pointer[socket]    // the newest; nil after disconnect

	mu     sync.Mutex
	newest *send // the head of the list of calls in flight
}

// socket is the network connection underneath a gRPC transport.
type socket struct {
	net.Conn
	dialed       time.Time
	lastReceived func() time.Time
}

// Dialed records the member's newest connection and returns the one that gRPC should use.
func (m *Conn) Dialed(conn net.Conn) net.Conn {
	observed, lastReceived := dial.ObserveReceives(conn)
	m.socket.Store(&socket{Conn: conn, dialed: time.Now(), lastReceived: lastReceived})
	return observed
}

func (m *Conn) traffic() traffic {
	t := traffic{calls: m.calls(), writeLatency: time.Duration(m.writeLatency.Load())}
	if conn := m.socket.Load(); conn != nil && len(t.calls) > 0 {
		t.lastReceived = conn.lastReceived()
	}
	return t
}

// observeRead updates the latency estimate. Concurrent calls may lose a sample, which is harmless.
func (m *Conn) observeRead(took time.Duration) {
	mean := time.Duration(m.readLatency.Load())
	if mean == 0 {
		mean = took
	}
	m.readLatency.Store(int64(mean + (took-mean)/8))
}

// disconnect ends all calls and resets the connection, after which gRPC connects again. The reset
// discards what the kernel has not sent yet, which could otherwise arrive as late writes.
func (m *Conn) disconnect(why error) {
	for _, c := range m.calls() {
		c.call.end(why)
	}
	conn := m.socket.Swap(nil)
	if conn == nil {
		return
	}
	if tcp, ok := conn.Conn.(interface{ SetLinger(int) error }); ok {
		_ = tcp.SetLinger(0)
	}
	_ = conn.SetDeadline(time.Unix(1, 0))
	go conn.Close() // A connection from the user's dialer may block in Close.
}
