package mux

import (
	"context"
	"net"
	"sync"
)

// Handoff is the listener through which a server gets its connections.
type Handoff struct {
	address net.Addr
	conns   chan net.Conn
	closed  context.Context
	close   context.CancelFunc
}

// NewHandoff returns a listener that claims to have the given address.
func NewHandoff(address net.Addr) *Handoff {
	h := &Handoff{address: address, conns: make(chan net.Conn)}
	h.closed, h.close = context.WithCancel(context.Background())
	return h
}

// Serve gives a connection to the server, and returns when the server has closed it.
func (h *Handoff) Serve(conn net.Conn) {
	ended := make(chan struct{})
	select {
	case h.conns <- &notifyingConn{conn, sync.OnceFunc(func() { close(ended) })}:
		<-ended
	case <-h.closed.Done():
		conn.Close()
	}
}

// Accept implements net.Listener.
func (h *Handoff) Accept() (net.Conn, error) {
	select {
	case conn := <-h.conns:
		return conn, nil
	case <-h.closed.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (h *Handoff) Close() error {
	h.close()
	return nil
}

// Addr implements net.Listener.
func (h *Handoff) Addr() net.Addr { return h.address }

// Unwrap takes a connection that a [Handoff] has returned from Accept, and returns the one that was given to Serve.
func Unwrap(accepted net.Conn) net.Conn { return accepted.(*notifyingConn).Conn }

type notifyingConn struct {
	net.Conn
	onClose func()
}

// Close implements net.Conn.
func (c *notifyingConn) Close() error {
	defer c.onClose()
	return c.Conn.Close()
}

// CloseWrite passes a half-close on.
func (c *notifyingConn) CloseWrite() error { return CloseWrite(c.Conn) }
