package dial

import (
	"context"
	"net"
	"time"
)

// harmlessBacklog is how many unacknowledged bytes leave room for a GOAWAY in even the smallest send buffer.
const harmlessBacklog = 1 << 10

// AbortUnlessClosedWithin is for a socket without calls that gRPC is about to close. gRPC first writes a GOAWAY, which
// blocks if the member has stopped reading.
//
// An ordinary close leaves no timer behind. That would start a goroutine after the client is gone, and so fail the leak
// check of an application's next test now and then.
func (s *Socket) AbortUnlessClosedWithin(timeout time.Duration) {
	if s.observed != nil {
		timer := time.AfterFunc(timeout, s.Abort)
		context.AfterFunc(s.observed.lifetime, func() { timer.Stop() })
		return
	}
	// We do not see gRPC close a connection that is not wrapped, so we could not stop its timer.
	if state, open := readTCPState(s.conn); open && s.canWriteBlock(state) {
		time.AfterFunc(timeout, s.Abort)
	}
}

// canWriteBlock reports whether a small write may block. The kernel's backlog does not settle that for a type of the user's
// dialer, which can wait by itself, or after an abandoned write, of which gRPC may still hold a part.
func (s *Socket) canWriteBlock(state tcpState) bool {
	_, isPlainTCP := s.conn.(*net.TCPConn)
	s.mu.Lock()
	defer s.mu.Unlock()
	return !isPlainTCP || !s.abandoned.IsZero() || state.written-state.acked > harmlessBacklog
}

// Close implements net.Conn.
func (c *observedConn) Close() error {
	defer c.endLifetime()
	return c.Conn.Close()
}
