package dial

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// stuckAfter is how often TCP must have retransmitted in vain, which takes 0.6 s or more. A single lost
	// packet is no reason to fail the other calls on a connection.
	stuckAfter = 2
	// ackPollInterval is how often a socket is looked at while it holds an abandoned write.
	ackPollInterval = 50 * time.Millisecond
)

// tcpState is what the kernel knows about a connection.
type tcpState struct {
	lastReceived   time.Time
	received       uint64 // In bytes since the start.
	acked, written uint64 // In bytes since the start.
	backoffs       int    // Retransmissions or window probes since the peer last took a byte.
}

// Socket is the network connection underneath a gRPC transport. It is safe for concurrent use.
type Socket struct {
	Dialed time.Time
	// Needed reports whether the end of the connection would do more harm than a late write. It may be nil.
	Needed func() bool
	// OnReset is called when [Socket.Reset] ends the connection. It must not block, and may be nil.
	OnReset func()

	conn     net.Conn
	observed *observedConn // Nil if the kernel answers.
	wasReset atomic.Bool

	mu           sync.Mutex // Guards the following.
	abandoned    time.Time  // When a write was last abandoned.
	abandonedEnd uint64     // The bytes up to here may contain such a write.
	polling      bool
	bulk         bulkMeter
}

// Observe returns a [Socket] that tells when conn last received bytes, and the connection for gRPC to use. The socket asks
// the kernel where it can. Only otherwise is conn wrapped, because gRPC needs 32 kB more for a wrapped connection.
func Observe(conn net.Conn) (*Socket, net.Conn) {
	s := &Socket{Dialed: time.Now(), conn: conn}
	if _, ok := readTCPState(conn); ok {
		return s, conn
	}
	s.observed = &observedConn{Conn: conn, opened: s.Dialed}
	s.observed.lifetime, s.observed.endLifetime = context.WithCancel(context.Background())
	return s, s.observed
}

// LastReceived returns when the last byte arrived.
func (s *Socket) LastReceived() time.Time {
	_, at := s.received()
	return at
}

// received returns how many bytes have arrived, and when the last one did.
func (s *Socket) received() (bytes uint64, at time.Time) {
	if s.observed != nil {
		return s.observed.received.Load(), s.observed.lastReceived()
	}
	state, _ := readTCPState(s.conn)
	return state.received, state.lastReceived
}

// AbandonWrite says that the caller of a write has given up. TCP would go on retransmitting it for
// minutes, and etcd would apply it over newer data. So the socket is reset if the bytes written so far get stuck.
//
// The bytes are stuck after stuckAfter retransmissions. The reset waits while the socket is Needed. Where the kernel does
// not show this state, the policy resets the socket when its member is ejected and answers no ping, see
// [Socket.MayHideAbandonedWrite].
func (s *Socket) AbandonWrite() {
	s.DiscardOnClose()
	state, _ := readTCPState(s.conn)
	s.mu.Lock()
	s.abandoned, s.abandonedEnd = time.Now(), max(s.abandonedEnd, state.written)
	s.mu.Unlock()
	s.stopLateWrite(false)
}

// stopLateWrite polls until the abandoned bytes are acknowledged or stuck.
func (s *Socket) stopLateWrite(isPoll bool) {
	state, open := readTCPState(s.conn)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.polling = s.polling && !isPoll
	switch {
	case !open || state.acked >= min(s.abandonedEnd, state.written):
	case state.backoffs >= stuckAfter && s.Reset():
	case !s.polling:
		s.polling = true
		time.AfterFunc(ackPollInterval, func() { s.stopLateWrite(true) })
	}
}

// MayHideAbandonedWrite reports whether the kernel does not show what the peer has acknowledged, and
// nothing has arrived since a write was abandoned.
func (s *Socket) MayHideAbandonedWrite() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.observed != nil && !s.abandoned.IsZero() && !s.observed.lastReceived().After(s.abandoned)
}

// DiscardOnClose makes the kernel drop unsent bytes when the socket is closed, as when the process exits.
func (s *Socket) DiscardOnClose() {
	if tcp, ok := s.conn.(interface{ SetLinger(int) error }); ok {
		_ = tcp.SetLinger(0)
	}
}

// Reset aborts the connection, unless it is Needed.
func (s *Socket) Reset() (done bool) {
	if s.Needed != nil && s.Needed() {
		return false
	}
	if s.OnReset != nil && !s.wasReset.Swap(true) {
		s.OnReset()
	}
	s.Abort()
	return true
}

// Abort ends the connection and discards its unsent bytes. It does not block.
func (s *Socket) Abort() {
	s.DiscardOnClose()
	_ = s.conn.SetDeadline(time.Unix(1, 0))
	go s.conn.Close() // A connection from the user's dialer may block in Close.
}

type observedConn struct {
	net.Conn
	opened   time.Time
	lastRead atomic.Int64  // in nanoseconds since opened
	received atomic.Uint64 // in bytes

	lifetime    context.Context // It ends when gRPC has closed the connection.
	endLifetime context.CancelFunc
}

// Read implements net.Conn.
func (c *observedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.lastRead.Store(int64(time.Since(c.opened)))
		c.received.Add(uint64(n))
	}
	return n, err
}

func (c *observedConn) lastReceived() time.Time {
	return c.opened.Add(time.Duration(c.lastRead.Load()))
}
