package gateway

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptrace"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v4"

	"github.com/quorumwise/quorumwise/client/gateway/internal/seeds"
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

// connect tries one member after the other until one takes the connection.
func (g *gateway) connect(ctx context.Context, client net.Conn) (*relay, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	pauses := backoff.NewExponentialBackOff(backoff.WithInitialInterval(redialPause), backoff.WithMaxInterval(maxRedialPause))
	return backoff.RetryWithData(func() (*relay, error) { return g.tryEachMember(ctx, client) }, backoff.WithContext(pauses, ctx))
}

func (g *gateway) tryEachMember(ctx context.Context, client net.Conn) (*relay, error) {
	var tried []string
	for ctx.Err() == nil {
		address, ok := g.reserve(tried)
		if !ok {
			break
		}
		tried = append(tried, address)
		member, err := g.dialWithTimeout(ctx, address)
		if err != nil {
			g.recordFailure(address)
			continue
		}
		limitRetransmissions(member)
		r := &relay{endpoint: address, client: client, member: member}
		if g.register(r) {
			return r, nil
		}
		member.Close()
	}
	return nil, errNoMember
}

// reserve chooses the best endpoint that has not been tried. It counts the connection at once, so
// that a burst of clients spreads before the first dial has finished.
func (g *gateway) reserve(tried []string) (address string, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	var candidates []string
	for _, m := range g.order.sort(now, usable(g.view.members)) {
		candidates = append(candidates, m.Endpoint)
	}
	for _, address := range append(candidates, g.view.shared...) {
		if !slices.Contains(tried, address) && !g.order.failedWithin(redialPause, now, address) {
			g.order.place(address)
			return address, true
		}
	}
	return "", false
}

func (g *gateway) recordFailure(address string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.order.release(address)
	g.order.failed[address] = time.Now()
}

// register records a new relay, unless its member was ejected during the dial.
func (g *gateway) register(r *relay) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.order.failed, r.endpoint)
	if !g.view.accepts(r.endpoint) {
		g.order.release(r.endpoint)
		return false
	}
	g.relays[r] = struct{}{}
	connections.WithLabelValues(r.endpoint).Inc()
	return true
}

// dialWithTimeout leaves the name lookup out of the dial timeout. If the first DNS server is down,
// every lookup takes five seconds, and moving on to another member would only start them over.
func (g *gateway) dialWithTimeout(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout := time.AfterFunc(g.DialTimeout, cancel)
	defer timeout.Stop()
	return g.dial(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		DNSStart: func(httptrace.DNSStartInfo) { timeout.Stop() },
		DNSDone:  func(httptrace.DNSDoneInfo) { timeout.Reset(g.DialTimeout) },
	}), address)
}

// dial refuses addresses that lead back to the gateway, which members or the DNS may advertise.
func (g *gateway) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := g.dialer(ctx, address)
	if err == nil && seeds.PointsAt(conn.RemoteAddr().String(), g.listener.Addr()) {
		conn.Close()
		return nil, fmt.Errorf("%s is this gateway itself", address)
	}
	return conn, err
}
