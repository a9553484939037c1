package relay

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http/httptrace"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v4"

	"github.com/quorumwise/quorumwise/membership/endpoint"
)

const (
	defaultDialTimeout = time.Second
	// connectTimeout is how long a client waits for any member. gRPC waits as long for a connection,
	// and an earlier refusal would only add its backoff.
	connectTimeout = 20 * time.Second
	// A member that could not be dialled is skipped for redialPause by all clients, however many wait.
	redialPause    = 100 * time.Millisecond
	maxRedialPause = 500 * time.Millisecond
)

var errNoMember = errors.New("no member accepts the connection")

// connect tries one member after the other until one takes the connection. Each has the dial timeout to accept it, and
// a shared endpoint is the last resort. If none accepts, connect holds the client and tries again until connectTimeout.
func (r *Relay) connect(ctx context.Context, client net.Conn, owner *HTTPClient) (*connection, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	pauses := backoff.NewExponentialBackOff(backoff.WithInitialInterval(redialPause), backoff.WithMaxInterval(maxRedialPause))
	return backoff.RetryWithData(func() (*connection, error) { return r.tryEachMember(ctx, client, owner) }, backoff.WithContext(pauses, ctx))
}

func (r *Relay) tryEachMember(ctx context.Context, client net.Conn, owner *HTTPClient) (*connection, error) {
	var tried []string
	for ctx.Err() == nil {
		address, ok := r.reserve(tried)
		if !ok {
			break
		}
		tried = append(tried, address)
		member, err := r.dialWithTimeout(ctx, address)
		if err != nil {
			r.recordFailure(address)
			continue
		}
		limitRetransmissions(member)
		c := &connection{endpoint: address, client: client, member: member, toMember: valve{member: member}, began: time.Now(), owner: owner}
		if r.register(c) {
			return c, nil
		}
		member.Close()
	}
	return nil, errNoMember
}

// reserve chooses the best endpoint that has not been tried. It counts the connection at once, so
// that a burst of clients spreads before the first dial has finished.
func (r *Relay) reserve(tried []string) (address string, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	for _, address := range r.candidates(now) {
		if !slices.Contains(tried, address) && !r.order.failedWithin(redialPause, now, address) {
			r.order.place(address)
			return address, true
		}
	}
	return "", false
}

// candidates returns the endpoints that a new connection may go to, the best first. The caller holds r.mu.
func (r *Relay) candidates(now time.Time) (endpoints []string) {
	for _, m := range r.order.sort(now, usable(r.view.Members)) {
		endpoints = append(endpoints, m.Endpoint)
	}
	return append(endpoints, r.view.Shared...)
}

// Endpoints returns those that a new connection may go to, the best first.
func (r *Relay) Endpoints() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.candidates(time.Now())
}

// Dial connects to an endpoint on the path that its quorum checks take: NO_PROXY also exempts the addresses behind a name.
func (r *Relay) Dial(ctx context.Context, address string) (net.Conn, error) {
	r.mu.Lock()
	name := r.view.ServerNames[address]
	r.mu.Unlock()
	return r.config.Dial(endpoint.WithServerName(ctx, name), address)
}

// DialEndpoint connects for HTTP/1.1. The relay neither counts nor closes that connection.
func (r *Relay) DialEndpoint(ctx context.Context, endpoint string) (net.Conn, error) {
	conn, err := r.Dial(ctx, endpoint)
	if err != nil {
		return nil, err
	}
	return r.secure(ctx, conn, endpoint)
}

// secure makes the TLS handshake for HTTP/1.1, if the members need one. It closes the connection if that fails.
func (r *Relay) secure(ctx context.Context, conn net.Conn, endpoint string) (net.Conn, error) {
	if r.config.MemberTLS == nil {
		return conn, nil
	}
	config, err := r.config.MemberTLS()
	if err != nil {
		conn.Close()
		return nil, err
	}
	config = config.Clone()
	config.ServerName = r.ServerName(endpoint)
	config.NextProtos = []string{"http/1.1"}
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return secured, nil
}

func (r *Relay) recordFailure(address string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.order.release(address)
	r.order.failed[address] = time.Now()
	r.view.Incidents.Debug("the relay cannot connect, and tries another member", slog.String("endpoint", address))
}

// register records a new connection, unless its member was ejected during the dial.
func (r *Relay) register(c *connection) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.order.failed, c.endpoint)
	if !r.view.accepts(c.endpoint) {
		r.order.release(c.endpoint)
		return false
	}
	r.connections[c] = struct{}{}
	series.Hold(EndpointLabel(c.endpoint))
	openConnections.WithLabelValues(EndpointLabel(c.endpoint)).Inc()
	r.view.Incidents.Debug("a connection is relayed", c.attrs()...)
	return true
}

// dialWithTimeout leaves the name lookup out of the dial timeout. If the first DNS server is down,
// every lookup takes five seconds, and moving on to another member would only start them over.
func (r *Relay) dialWithTimeout(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout := time.AfterFunc(r.config.DialTimeout, cancel)
	defer timeout.Stop()
	return r.Dial(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		DNSStart: func(httptrace.DNSStartInfo) { timeout.Stop() },
		DNSDone:  func(httptrace.DNSDoneInfo) { timeout.Reset(r.config.DialTimeout) },
	}), address)
}
