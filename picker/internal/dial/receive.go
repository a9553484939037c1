package dial

import (
	"net"
	"sync/atomic"
	"time"
)

// ObserveReceives returns the connection to use and a function that tells when it last received
// data. It prefers to ask the kernel, because gRPC needs 32 kB more for a wrapped connection.
func ObserveReceives(conn net.Conn) (net.Conn, func() time.Time) {
	if _, ok := kernelLastReceived(conn); ok {
		return conn, func() time.Time {
			last, _ := kernelLastReceived(conn)
			return last
		}
	}
	observed := &observedConn{Conn: conn, opened: time.Now()}
	return observed, observed.lastReceived
}

type observedConn struct {
	net.Conn
	opened   time.Time
	lastRead atomic.Int64 // in nanoseconds since opened
}

// Read implements net.Conn.
func (c *observedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.lastRead.Store(int64(time.Since(c.opened)))
	}
	return n, err
}

func (c *observedConn) lastReceived() time.Time {
	return c.opened.Add(time.Duration(c.lastRead.Load()))
}
