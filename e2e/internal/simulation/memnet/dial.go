package memnet

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"strconv"
	"syscall"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
)

const (
	// minAttempt is the least time that package net gives each address of a name.
	minAttempt = 2 * time.Second

	firstEphemeralPort = 32768
	ephemeralPorts     = 28000
)

// Dial connects to a host:port. Like package net, it asks net.DefaultResolver for a name, and tries its addresses
// in turn.
func (p *Process) Dial(ctx context.Context, address string) (net.Conn, error) {
	targets, err := resolve(ctx, address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	var firstErr error
	for i, target := range targets {
		attempt, cancel := shareOfDeadline(ctx, len(targets)-i)
		c, err := p.connect(attempt, target)
		cancel()
		if err == nil {
			return c, nil
		}
		firstErr = cmp.Or(firstErr, opError("dial", target, err))
	}
	return nil, firstErr
}

func resolve(ctx context.Context, address string) (targets []netip.AddrPort, err error) {
	host, portText, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return nil, &net.AddrError{Err: "invalid port", Addr: portText}
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip4", host)
	for _, ip := range ips {
		targets = append(targets, netip.AddrPortFrom(ip.Unmap(), uint16(port)))
	}
	return targets, err
}

func shareOfDeadline(ctx context.Context, attempts int) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok {
		return context.WithTimeout(ctx, max(time.Until(deadline)/time.Duration(attempts), minAttempt))
	}
	return context.WithCancel(ctx)
}

// connect waits until packets pass in both directions, and then for one round trip.
func (p *Process) connect(ctx context.Context, dialled netip.AddrPort) (net.Conn, error) {
	n := p.network
	n.mu.Lock()
	defer n.mu.Unlock()
	target := dialled
	if other, found := n.redirects[dialled]; found && p.host != virtual.Outside {
		target = other
	}
	out, back := n.link(p.host, n.hosts[target.Addr()]), n.link(n.hosts[target.Addr()], p.host)
	for !p.hasEnded() && (p.frozen || out.fault.Drop || out.fault.DropRequests || back.fault.Drop) {
		if !n.awaitChange(ctx.Done()) {
			return nil, ctx.Err()
		}
	}
	roundTrip := out.delay() + back.delay()
	n.mu.Unlock()
	answered := clock.Sleep(ctx, roundTrip)
	n.mu.Lock()
	l := n.listeners[target]
	switch {
	case !answered:
		return nil, ctx.Err()
	case p.hasEnded():
		return nil, net.ErrClosed
	case l == nil, n.refusing[target] && p.host != virtual.Outside:
		return nil, syscall.ECONNREFUSED
	}
	n.dialled++
	source := netip.AddrPortFrom(p.address, uint16(firstEphemeralPort+n.dialled%ephemeralPorts))
	requests, responses := newPipe(out, true), newPipe(back, false)
	near := &conn{process: p, in: responses, out: requests, local: source, remote: dialled}
	far := &conn{process: l.process, in: requests, out: responses, local: target, remote: source}
	n.conns[near], n.conns[far] = struct{}{}, struct{}{}
	l.backlog = append(l.backlog, far)
	l.arrived.Signal()
	return near, nil
}
