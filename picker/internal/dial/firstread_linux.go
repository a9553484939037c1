package dial

import (
	"cmp"
	"io"
	"net"
	"syscall"

	"google.golang.org/grpc/mem"
)

// withoutIdleBuffer keeps a saving of gRPC, which needs no read buffer for an idle TCP connection without TLS. For a wrapper
// it keeps 32 kB, unless that has the method ReadOnReady.
func withoutIdleBuffer(conn *firstReadConn) net.Conn {
	socket, isPlain := conn.Conn.(*net.TCPConn)
	if !isPlain {
		return conn
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return conn
	}
	c := &readyConn{firstReadConn: conn, raw: raw}
	c.try = c.current.try
	return c
}

// readyConn takes a buffer only when bytes have arrived. One goroutine reads from it.
type readyConn struct {
	*firstReadConn
	raw syscall.RawConn
	// These are fields, so that a read allocates nothing.
	current pooledRead
	try     func(fd uintptr) bool
}

// ReadOnReady waits for bytes, and returns them in a buffer of the pool, which the caller has to put back.
func (c *readyConn) ReadOnReady(size int, pool mem.BufferPool) (*[]byte, int, error) {
	c.current = pooledRead{pool: pool, size: size}
	err := c.raw.Read(c.try)
	done := c.current
	c.current = pooledRead{}
	if done.buffer == nil {
		return nil, 0, cmp.Or(err, done.err, io.EOF)
	}
	c.noteRead((*done.buffer)[:done.count])
	return done.buffer, done.count, nil
}

// pooledRead is one call of ReadOnReady.
type pooledRead struct {
	pool mem.BufferPool
	size int

	buffer *[]byte // It is nil unless bytes have been read.
	count  int
	err    error
}

// try is for [syscall.RawConn.Read], and reports false if the socket has nothing to read yet.
func (r *pooledRead) try(fd uintptr) bool {
	buffer := r.pool.Get(r.size)
	for r.err = syscall.EINTR; r.err == syscall.EINTR; {
		r.count, r.err = syscall.Read(int(fd), *buffer)
	}
	if r.count > 0 {
		r.buffer = buffer
	} else {
		r.pool.Put(buffer)
	}
	return r.err != syscall.EAGAIN
}
