// Package dial is for the picker, and opens connections to members and observes their sockets.
package dial

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/quorumwise/quorumwise/membership/endpoint"
)

const (
	// redialAfter is the time between parallel attempts. TCP's own backoff would notice a recovered
	// member seconds late, and a short timeout would never outlast a slow name lookup.
	redialAfter = 2 * time.Second
	// directHeadStart is how long a direct connection is tried before the proxy is asked too.
	directHeadStart = 300 * time.Millisecond
)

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
			return nil, interrupted(ctx, address)
		case <-time.After(redialAfter):
		}
	}
}

// Default connects directly, or else through the proxy that the environment names for the address.
func Default(ctx context.Context, address string) (net.Conn, error) {
	if p := proxyFor(address); p != nil {
		return withFallback(ctx, address, Func(direct).Redialing, Func(p.connect).Redialing)
	}
	return Func(direct).Redialing(ctx, address)
}

func direct(ctx context.Context, address string) (net.Conn, error) {
	network, address := endpoint.Network(address)
	return new(net.Dialer).DialContext(ctx, network, address)
}

// withFallback starts the fallback when the primary has failed or used up its head start, and
// returns the first connection.
func withFallback(ctx context.Context, address string, primary, fallback Func) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result)
	go primary.attempt(ctx, address, results)
	headStart := time.NewTimer(directHeadStart)
	defer headStart.Stop()
	var firstErr error
	for {
		select {
		case <-ctx.Done():
			return nil, joinErrors(firstErr, interrupted(ctx, address))
		case <-headStart.C:
			go fallback.attempt(ctx, address, results)
		case r := <-results:
			if r.err == nil {
				return r.conn, nil
			}
			if firstErr != nil {
				return nil, joinErrors(firstErr, r.err)
			}
			if firstErr = r.err; headStart.Stop() {
				go fallback.attempt(ctx, address, results)
			}
		}
	}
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

func interrupted(ctx context.Context, address string) error {
	return fmt.Errorf("dial %s: %w", address, ctx.Err())
}

// joinErrors keeps both errors on one line, because they end up in logs and health reasons.
func joinErrors(first, second error) error {
	if first == nil {
		return second
	}
	return fmt.Errorf("%w; %w", first, second)
}
