package memnet

import (
	"fmt"
	"net"
	"net/netip"
	"sync"
	"syscall"
)

type listener struct {
	process *Process
	address netip.AddrPort
	arrived *sync.Cond // It is signalled when the fields below change.
	backlog []*conn
	closed  bool
}

// Listen accepts the connections to an address of the process's host.
func (p *Process) Listen(address string) (net.Listener, error) {
	at, err := netip.ParseAddrPort(address)
	if err != nil || at.Addr() != p.address || at.Port() == 0 {
		return nil, fmt.Errorf("listen at %q: want %v, the address of host %q, and a port", address, p.address, p.host)
	}
	n := p.network
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case p.hasEnded():
		return nil, opError("listen", at, net.ErrClosed)
	case n.listeners[at] != nil:
		return nil, opError("listen", at, syscall.EADDRINUSE)
	}
	n.listeners[at] = &listener{process: p, address: at, arrived: sync.NewCond(&n.mu)}
	return n.listeners[at], nil
}

// ProcessOf returns the owner of a listener that comes from [Process.Listen].
func ProcessOf(lis net.Listener) *Process { return lis.(*listener).process }

func (l *listener) Accept() (net.Conn, error) {
	n := l.process.network
	n.mu.Lock()
	defer n.mu.Unlock()
	for len(l.backlog) == 0 && !l.closed {
		l.arrived.Wait()
	}
	if l.closed {
		return nil, opError("accept", l.address, net.ErrClosed)
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.address) }

func (l *listener) Close() error {
	n := l.process.network
	n.mu.Lock()
	defer n.mu.Unlock()
	l.close()
	return nil
}

// close is called with the network's lock held.
func (l *listener) close() {
	if l.closed {
		return
	}
	l.closed = true
	delete(l.process.network.listeners, l.address)
	for _, c := range l.backlog {
		c.close()
	}
	l.arrived.Broadcast()
}

func opError(op string, address netip.AddrPort, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Addr: net.TCPAddrFromAddrPort(address), Err: err}
}
