// Package relay is for the gateway's TCP relay, and passes the bytes of clients on to healthy members as they are. When
// a member is unhealthy and another one healthy, it ends the connections to that member, and clients connect again.
//
// It checks no member itself, but is given a [View]. Its decisions are pure: choice.go orders the members for a new
// connection, eject.go says which connections have to leave, hold.go when they are closed, and certificate.go which
// certificates clients would reject.
package relay

import (
	"cmp"
	"context"
	"crypto/tls"
	"maps"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/credentials"
)

// reviewInterval is how often spared and held connections are looked at again.
const reviewInterval = 100 * time.Millisecond

// Config says how to relay.
type Config struct {
	Prefer         Prefer
	RetryDelay     time.Duration // How long a member that could not be dialled comes last.
	DialTimeout    time.Duration // For one member, without the name lookup. Zero means one second.
	StallTolerance time.Duration // That of the prober whose view the relay gets.
	MaxConnections int           // To members, for all that [HTTPClient] passes on.
	OnLimit        func()        // It is called for each request that is refused at that limit.

	Dial        func(ctx context.Context, address string) (net.Conn, error)
	Credentials credentials.TransportCredentials // The relay fetches the members' certificates with these.
	MemberTLS   func() (*tls.Config, error)      // For requests in HTTP. It is nil for plain text.
}

// Relay holds the connections to members. It needs [Relay.Run] and [Relay.SetView].
type Relay struct {
	config     Config
	httpSlots  *semaphore.Weighted
	inspection chan struct{} // It asks for the members' certificates to be inspected.
	review     chan struct{} // It asks for the spared and held connections to be looked at again soon.
	changed    chan struct{} // See [Relay.WarningsChanged].

	mu          sync.Mutex // Guards the fields below.
	view        View
	order       order
	connections map[*connection]struct{}
	briefHosts  []dialledHost // Newest first.
}

// New returns a relay that knows no member yet.
func New(c Config) *Relay {
	c.DialTimeout = cmp.Or(c.DialTimeout, defaultDialTimeout)
	return &Relay{
		config: c, inspection: make(chan struct{}, 1), review: make(chan struct{}, 1), changed: make(chan struct{}, 1),
		httpSlots: semaphore.NewWeighted(int64(c.MaxConnections)), connections: make(map[*connection]struct{}),
		order: order{
			prefer: c.Prefer, retry: c.RetryDelay, random: rand.Float64,
			load: make(map[string]int), failed: make(map[string]time.Time), lastTurn: make(map[string]int),
		},
	}
}

// Run inspects the members' certificates and reviews spared and held connections, until ctx ends.
func (r *Relay) Run(ctx context.Context) {
	var inspecting sync.WaitGroup
	defer inspecting.Wait()
	inspecting.Go(func() { r.inspectCertificates(ctx) })
	for awaitSignal(ctx, r.review) && sleep(ctx, reviewInterval) {
		r.eject()
	}
}

// SetView makes v the basis for new connections, and ends those that have to leave their member.
func (r *Relay) SetView(v View) {
	r.mu.Lock()
	v.stallTolerance = r.config.StallTolerance
	exportMembers(r.view.Members, v.Members)
	r.view, r.order.first, r.order.shares = v, v.First, v.Shares
	maps.DeleteFunc(r.order.lastTurn, func(endpoint string, _ int) bool { return indexOf(v.Members, endpoint) < 0 })
	maps.DeleteFunc(r.order.failed, func(_ string, at time.Time) bool { return time.Since(at) > max(r.config.RetryDelay, redialPause) })
	r.mu.Unlock()
	r.eject()
}

// eject holds the connections that have to leave their member, and closes those whose hold has ended. While any is spared
// or held, it is called again soon.
func (r *Relay) eject() {
	var owners []*HTTPClient
	var ended []*connection
	now := time.Now()
	r.mu.Lock()
	for c := range r.connections {
		if !c.isHeld {
			r.holdIfLeaving(now, c)
		}
		if !c.isHeld {
			continue
		}
		if c.owner != nil {
			owners = append(owners, c.owner)
		}
		if now.Before(r.view.holdEnd(c.link())) {
			signal(r.review)
			continue
		}
		r.unregister(c)
		ended = append(ended, c)
	}
	r.mu.Unlock()
	for _, owner := range owners {
		// That keeps the next request off the connection, because one in use is then closed as soon as it becomes idle.
		owner.transport.CloseIdleConnections()
	}
	for _, c := range ended {
		c.close()
	}
}

// holdIfLeaving counts and logs a connection when its hold begins, because its client can close it before the hold ends.
// The caller holds r.mu.
func (r *Relay) holdIfLeaving(now time.Time, c *connection) {
	switch action, cause := r.view.decide(now, c.link()); action {
	case spare:
		signal(r.review)
		c.noteSpared(r.view.Incidents)
	case disconnect:
		c.hold()
		countDisconnect(EndpointLabel(c.endpoint), cause.State)
		c.noteHeld(r.view.Incidents, cause, r.view.holdEnd(c.link()).Sub(now))
	}
}

// Serve relays one client until either side ends the connection, ctx ends, or its member is ejected.
func (r *Relay) Serve(ctx context.Context, client net.Conn) {
	c, err := r.connect(ctx, client, nil)
	if err != nil {
		r.noteUnserved(ctx, client)
		client.Close()
		return
	}
	defer context.AfterFunc(ctx, c.close)()
	turnedAway := c.run()
	r.finish(c, c.dialledHost() != "", turnedAway)
}

// finish learns from a connection that has ended. See [connection.run] for turnedAway.
func (r *Relay) finish(c *connection, usedTLS, turnedAway bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if usedTLS && time.Since(c.began) < briefConnection {
		r.order.retries++
		r.requestInspection(c.dialledHost())
	}
	// Such an endpoint has the fewest connections, and would get every new one. A healthy member turns
	// only bad clients away.
	if turnedAway && r.view.isUnjudged(c.endpoint) {
		r.order.failed[c.endpoint] = time.Now()
	}
	r.unregister(c)
}

// unregister may be called more than once for a connection. The caller holds r.mu.
func (r *Relay) unregister(c *connection) {
	if _, ok := r.connections[c]; ok {
		delete(r.connections, c)
		r.order.release(c.endpoint)
		openConnections.WithLabelValues(EndpointLabel(c.endpoint)).Dec()
		series.Release(EndpointLabel(c.endpoint))
	}
}

// IsInUse reports whether any connection is open.
func (r *Relay) IsInUse() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.connections) > 0
}

// Usage says what the relay carries.
type Usage struct {
	Endpoints []string // That of each open connection, in no order.
	Dialling  int      // Connections that count at a member, but are not open yet.
}

// Usage returns what the relay carries now.
func (r *Relay) Usage() Usage {
	r.mu.Lock()
	defer r.mu.Unlock()
	u := Usage{Dialling: -len(r.connections)}
	for c := range r.connections {
		u.Endpoints = append(u.Endpoints, c.endpoint)
	}
	for _, load := range r.order.load {
		u.Dialling += load
	}
	return u
}

// signal wakes the receiver of a channel that has room for one value.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// awaitSignal returns false if ctx ends first.
func awaitSignal(ctx context.Context, c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
