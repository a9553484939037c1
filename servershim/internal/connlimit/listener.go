// Package connlimit is for the shim, and limits its connections without locking out health checks and drains.
//
// The purpose of a connection is unknown when it is accepted. So beyond the limit, a bounded number
// of connections is let in as guests. A guest may make unary calls for a few seconds, and stays
// longer only while it holds a drain.
package connlimit

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/peer"
)

// guestLifetime is enough for a TLS handshake and a health check across continents.
const guestLifetime = 3 * time.Second

// Limiter enforces [Limits] on the connections of all its listeners together.
type Limiter struct {
	limits   Limits
	onRefuse func()

	mu       sync.Mutex
	admitted int     // connections within the limit
	guests   []*conn // connections beyond it, oldest first
}

// NewLimiter returns a Limiter that calls onRefuse once for each connection that it turns away.
func NewLimiter(limits Limits, onRefuse func()) *Limiter {
	return &Limiter{limits: limits, onRefuse: onRefuse}
}

// Limit wraps lis, so that its connections count towards the limits.
func (l *Limiter) Limit(lis net.Listener) net.Listener { return listener{lis, l} }

type listener struct {
	net.Listener
	limiter *Limiter
}

type conn struct {
	net.Conn
	limiter *Limiter
	refusal sync.Once

	// The limiter's mutex guards these.
	admitted bool
	closed   bool
	holds    int         // drains in progress
	expiry   *time.Timer // set for a connection that began as a guest
}

// localAddr lets a handler find its connection, since gRPC passes on only the addresses.
type localAddr struct {
	net.Addr
	conn *conn
}

func (c *conn) LocalAddr() net.Addr { return localAddr{c.Conn.LocalAddr(), c} }

// Accept never waits for a free slot. When there are too many guests, the oldest one makes room.
func (l listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: raw, limiter: l.limiter}
	if evicted := l.limiter.enter(c); evicted != nil {
		evicted.turnAway()
	}
	return c, nil
}

func (l *Limiter) enter(c *conn) (evicted *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.admit(c) {
		return nil
	}
	c.expiry = time.AfterFunc(guestLifetime, c.expire)
	l.guests = append(l.guests, c)
	if len(l.guests) <= l.limits.Guests {
		return nil
	}
	// The search succeeds, at the latest with c.
	return l.guests[slices.IndexFunc(l.guests, func(g *conn) bool { return g.holds == 0 })]
}

// admit gives c a slot if one is free, and reports whether c has one. Callers hold mu.
func (l *Limiter) admit(c *conn) bool {
	if !c.admitted && !c.closed && l.admitted < l.limits.Connections {
		c.admitted = true
		l.admitted++
		l.removeGuest(c)
	}
	return c.admitted
}

func (l *Limiter) removeGuest(c *conn) {
	if c.expiry != nil {
		c.expiry.Stop()
		l.guests = slices.DeleteFunc(l.guests, func(g *conn) bool { return g == c })
	}
}

// Open returns the number of open connections, including guests.
func (l *Limiter) Open() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.admitted + len(l.guests)
}

// Admit reports whether the connection of a gRPC call is within the limit, and so may stay.
func (l *Limiter) Admit(ctx context.Context) bool {
	c := connOf(ctx)
	l.mu.Lock()
	admitted := l.admit(c)
	l.mu.Unlock()
	if !admitted {
		c.refusal.Do(l.onRefuse)
	}
	return admitted
}

// Hold keeps the connection of a gRPC call open beyond the limit, until release is called.
func (l *Limiter) Hold(ctx context.Context) (release func()) {
	c := connOf(ctx)
	add := func(n int) {
		l.mu.Lock()
		defer l.mu.Unlock()
		c.holds += n
	}
	add(1)
	return func() { add(-1) }
}

// connOf requires a call that came through [Limiter.Limit].
func connOf(ctx context.Context) *conn {
	p, _ := peer.FromContext(ctx)
	return p.LocalAddr.(localAddr).conn
}

func (c *conn) expire() {
	l := c.limiter
	l.mu.Lock()
	isGuest := !c.closed && !l.admit(c)
	held := c.holds > 0
	if isGuest && held {
		c.expiry.Reset(guestLifetime)
	}
	l.mu.Unlock()
	if isGuest && !held {
		c.turnAway()
	}
}

func (c *conn) turnAway() {
	c.Close()
	c.refusal.Do(c.limiter.onRefuse)
}

func (c *conn) Close() error {
	l := c.limiter
	l.mu.Lock()
	if c.admitted && !c.closed {
		l.admitted--
	}
	c.closed = true
	l.removeGuest(c)
	l.mu.Unlock()
	return c.Conn.Close()
}
