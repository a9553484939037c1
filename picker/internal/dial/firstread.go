package dial

import "net"

// OnFirstRead returns a connection that shows the bytes of its first read to a function. It takes the result of a handshake.
func OnFirstRead(conn net.Conn, see func([]byte)) net.Conn {
	return withoutIdleBuffer(&firstReadConn{Conn: conn, see: see})
}

type firstReadConn struct {
	net.Conn
	see func([]byte) // It is nil after the first read.
}

// Read implements net.Conn.
func (c *firstReadConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.noteRead(p[:n])
	return n, err
}

func (c *firstReadConn) noteRead(received []byte) {
	if c.see != nil {
		c.see(received)
		c.see = nil
	}
}
