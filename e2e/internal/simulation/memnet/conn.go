package memnet

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

// conn is one end of a connection. Only one goroutine may read it at a time.
type conn struct {
	process       *Process
	in, out       *pipe
	local, remote netip.AddrPort

	writeDeadline time.Time
	resets        bool // See SetLinger.
	// unsent is what the process has written while frozen. Such a write must not block: the process's timers still fire,
	// and a goroutine that then waits for a mutex of the writer would stop virtual time.
	unsent [][]byte
}

func (c *conn) isClosed() bool { return !c.in.readerClosed.IsZero() }

func (c *conn) Read(b []byte) (int, error) {
	for {
		n, done, err := c.tryRead(b)
		if done {
			return n, err
		}
		select {
		case <-c.in.changed:
		case <-c.in.timer.C:
		}
	}
}

// tryRead sets the timer of the pipe if it is not done.
func (c *conn) tryRead(b []byte) (n int, done bool, err error) {
	c.process.network.mu.Lock()
	defer c.process.network.mu.Unlock()
	now := time.Now()
	switch {
	case c.isClosed():
		return 0, true, opError("read", c.remote, net.ErrClosed)
	case c.process.frozen:
		return 0, false, nil
	case hasPassed(c.in.readDeadline, now):
		return 0, true, opError("read", c.remote, os.ErrDeadlineExceeded)
	}
	n, next, err := c.in.receive(b, now)
	if n > 0 || err != nil || len(b) == 0 {
		return n, true, err
	}
	if next = earlier(next, c.in.readDeadline); !next.IsZero() {
		c.in.timer.Reset(next.Sub(now))
	}
	return 0, false, nil
}

func hasPassed(deadline, now time.Time) bool { return !deadline.IsZero() && !now.Before(deadline) }

func (c *conn) Write(b []byte) (int, error) {
	n := c.process.network
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	switch {
	case c.isClosed():
		return 0, opError("write", c.remote, net.ErrClosed)
	case hasPassed(c.writeDeadline, now):
		return 0, opError("write", c.remote, os.ErrDeadlineExceeded)
	case c.knowsOfClose(now):
		return 0, opError("write", c.remote, syscall.EPIPE)
	case len(b) > 0 && c.process.frozen:
		c.unsent = append(c.unsent, bytes.Clone(b))
	case len(b) > 0:
		c.out.send(packet{data: bytes.Clone(b), sent: now})
	}
	return len(b), nil
}

// thaw is called with the network's lock held.
func (c *conn) thaw() {
	for _, data := range c.unsent {
		c.out.send(packet{data: data, sent: time.Now()})
	}
	c.unsent = nil
	c.in.wake()
}

// knowsOfClose reports whether the other end is closed, and could have answered a packet with a reset since.
func (c *conn) knowsOfClose(now time.Time) bool {
	closed := c.out.readerClosed
	passes := !c.in.holdsBack(packet{}) && !c.out.holdsBack(packet{})
	return !closed.IsZero() && passes && now.Sub(closed) > c.in.link.delay()+c.out.link.delay()
}

// SetLinger with zero makes Close reset the connection, and discard what a fault holds back.
func (c *conn) SetLinger(seconds int) error {
	c.process.network.mu.Lock()
	defer c.process.network.mu.Unlock()
	c.resets = seconds == 0
	return nil
}

func (c *conn) Close() error {
	c.process.network.mu.Lock()
	defer c.process.network.mu.Unlock()
	c.close()
	return nil
}

// close is called with the network's lock held.
func (c *conn) close() {
	if c.isClosed() {
		return
	}
	now, end := time.Now(), io.EOF
	if c.resets {
		c.out.discardStuck()
		end = opError("read", c.local, syscall.ECONNRESET)
	}
	c.out.send(packet{sent: now, end: end})
	c.in.readerClosed, c.in.packets = now, nil
	c.in.wake()
	delete(c.process.network.conns, c)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.process.network.mu.Lock()
	defer c.process.network.mu.Unlock()
	c.in.readDeadline = t
	c.in.wake()
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.process.network.mu.Lock()
	defer c.process.network.mu.Unlock()
	c.writeDeadline = t
	return nil
}

func (c *conn) SetDeadline(t time.Time) error {
	_ = c.SetWriteDeadline(t) // It never fails.
	return c.SetReadDeadline(t)
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }
