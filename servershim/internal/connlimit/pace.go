package connlimit

import (
	"context"
	"net"

	"golang.org/x/time/rate"
)

// Paced bounds how much CPU a client can take from the quorum checks: each connection is read at
// readRate at most. A health check has 60 bytes.
type Paced struct{ net.Listener }

const (
	readRate  = 4 << 10 // bytes a second
	readBurst = 8 << 10 // bytes at once, enough for a handshake with client certificates
)

// Accept implements [net.Listener].
func (l Paced) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return newPacedConn(conn), nil
}

type pacedConn struct {
	net.Conn
	limiter *rate.Limiter
}

func newPacedConn(conn net.Conn) pacedConn {
	return pacedConn{conn, rate.NewLimiter(readRate, readBurst)}
}

// Read implements [net.Conn].
func (c pacedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), readBurst)])
	_ = c.limiter.WaitN(context.Background(), n) // It fails only beyond the burst.
	return n, err
}
