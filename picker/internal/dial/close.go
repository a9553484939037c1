package dial

import (
	"context"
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
	// We do not see gRPC close a connection that is not wrapped, but the kernel shows whether a write can block.
	if state, open := readTCPState(s.conn); open && state.written-state.acked > harmlessBacklog {
		time.AfterFunc(timeout, s.Abort)
	}
}

// Close implements net.Conn.
func (c *observedConn) Close() error {
	defer c.endLifetime()
	return c.Conn.Close()
}
