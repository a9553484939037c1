// Package dial is for the picker, and opens connections to members and observes their sockets.
package dial

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/quorumwise/quorumwise/membership/endpoint"
)

// redialAfter is the time between parallel attempts. TCP's own backoff would notice a recovered
// member seconds late, and a short timeout would never outlast a slow name lookup.
const redialAfter = 2 * time.Second

// Func is a dialer as gRPC takes it.
type Func func(ctx context.Context, address string) (net.Conn, error)

// Redialing calls f, and again in parallel every redialAfter while no call has returned. It returns the first result, even
// an error, and gives up when ctx ends.
func (f Func) Redialing(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result)
	for {
		go f.attempt(ctx, address, results)
		select {
		case r := <-results:
			return r.conn, r.err
		case <-ctx.Done():
			return nil, fmt.Errorf("dial %s: %w", address, ctx.Err())
		case <-time.After(redialAfter):
		}
	}
}

// Default connects through the proxy that the environment names for the address, and directly only if there is none. Without
// the proxy, the same address can lead to another cluster.
func Default(ctx context.Context, address string) (net.Conn, error) {
	if p := proxyFor(ctx, address); p != nil {
		return Func(p.connect).Redialing(ctx, address)
	}
	return Func(direct).Redialing(ctx, address)
}

func direct(ctx context.Context, address string) (net.Conn, error) {
	network, address := endpoint.Network(address)
	return new(net.Dialer).DialContext(ctx, network, address)
}

type result struct {
	conn net.Conn
	err  error
}

// attempt delivers the result of f, or closes the connection if it is no longer wanted.
func (f Func) attempt(ctx context.Context, address string, results chan<- result) {
	conn, err := f(ctx, address)
	select {
	case results <- result{conn, err}:
	case <-ctx.Done():
		if err == nil {
			conn.Close()
		}
	}
}
