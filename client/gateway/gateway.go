// Package gateway brings programs that cannot use our client, in any language, to the healthy members of an
// etcd cluster. It has two modes.
//
// The TCP relay passes bytes on as they are, and TLS goes from end to end. When a member is unhealthy and another
// one healthy, it closes the connections to that member, and clients connect again. Its decisions are pure:
// choice.go orders the members for a new connection, and eject.go says which connections to close. follow.go feeds
// them with what discovery and the prober find, and with the members' certificates (inspect.go, certificate.go).
//
// The gRPC mode (grpc.go) forwards each call over a channel with the picker, so that the client's connection
// survives a failover. sniff.go leaves the connections that are not gRPC to the relay, and mixed.go divides
// those that carry both.
package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/coreos/go-systemd/v22/activation"
	"github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/quorumwise/quorumwise/client/gateway/internal/relay"
	"github.com/quorumwise/quorumwise/client/gateway/internal/seeds"
	"github.com/quorumwise/quorumwise/prober"
)

const (
	// logInterval limits the messages that every new connection could cause.
	logInterval = time.Minute
	// acceptPause gives other connections time to free the resources that Accept lacked.
	acceptPause = 100 * time.Millisecond
)

type gateway struct {
	Config
	listener  net.Listener
	dialer    func(context.Context, string) (net.Conn, error)
	log       *slog.Logger
	relay     *relay.Relay
	slots     *semaphore.Weighted // One for each client, which includes a connection to a member.
	overLimit rate.Sometimes

	mu       sync.Mutex // Guards the fields below.
	reported view       // For /health and the metrics. In gRPC mode it is the picker's.
	followed view       // That of the relay.
	mixed    map[*mixedConn]struct{}
}

// Run relays until ctx ends. What cannot get better by waiting is an error.
func Run(ctx context.Context, c Config) (err error) {
	if err := c.validate(); err != nil {
		return err
	}
	if c.MaxConnections, err = connectionLimit(c.MaxConnections, descriptorLimit()); err != nil {
		return err
	}
	given, err := c.source().Read()
	if err != nil {
		return err
	}
	lis, err := listen(c.ListenAddr)
	if err != nil {
		return fmt.Errorf("--listen-addr: %w: want a free host:port", err)
	}
	defer lis.Close()
	if err := c.GRPC.validateListener(lis.Addr()); err != nil {
		return err
	}
	g := newGateway(c, lis)
	server, err := g.serveMetrics()
	if err != nil {
		return fmt.Errorf("--metrics-listen: %w: want a free host:port", err)
	}
	defer server.Close()

	// Clients are served while the names are verified, so that a slow DNS delays them only once.
	tasks, ctx := errgroup.WithContext(ctx)
	tasks.Go(func() error { return g.run(ctx, given) })
	tasks.Go(func() error { return g.announce(ctx, given) })
	return tasks.Wait()
}

// listen takes over the socket with which systemd has started this process, if it has.
func listen(address string) (net.Listener, error) {
	if given, _ := activation.Listeners(); len(given) > 0 && given[0] != nil {
		return given[0], nil
	}
	return netListen("tcp", address)
}

func newGateway(c Config, lis net.Listener) *gateway {
	c.StallTolerance = cmp.Or(c.StallTolerance, prober.DefaultStallTolerance)
	if c.Credentials == nil {
		c.Credentials = insecure.NewCredentials()
	}
	g := &gateway{
		Config: c, listener: lis, dialer: dialerBeside(lis), log: slog.Default(),
		mixed: make(map[*mixedConn]struct{}),
		slots: semaphore.NewWeighted(int64(c.MaxConnections)), overLimit: rate.Sometimes{Interval: logInterval},
	}
	g.relay = relay.New(relay.Config{
		Prefer: relay.Prefer(c.Prefer), RetryDelay: c.RetryDelay, DialTimeout: c.DialTimeout, StallTolerance: c.StallTolerance,
		Dial: g.dial, Credentials: c.Credentials,
	})
	return g
}

// announce reports that the gateway is ready, unless its endpoints turn out to be bad input.
func (g *gateway) announce(ctx context.Context, given seeds.List) error {
	if err := g.source().Verify(ctx, given, g.listener.Addr()); ctx.Err() != nil {
		return nil
	} else if err != nil {
		return err
	}
	if _, err := daemon.SdNotify(false, daemon.SdNotifyReady); err != nil {
		return fmt.Errorf("tell systemd that the gateway is ready: %w", err)
	}
	g.log.Info("listening", "address", g.listener.Addr().String(), "endpoints", given.Addresses(), "max_connections", g.MaxConnections)
	return nil
}

// run follows the members and serves clients until ctx ends.
func (g *gateway) run(ctx context.Context, given seeds.List) error {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(ctx, func() { g.listener.Close() })()

	running.Go(func() { g.relay.Run(ctx) })
	// In gRPC mode the relay's checks start with the first connection that needs them.
	needed, settled := make(chan struct{}), make(chan struct{})
	running.Go(func() { g.follow(ctx, given, needed, sync.OnceFunc(func() { close(settled) })) })
	startRelay := sync.OnceFunc(func() {
		close(needed)
		select {
		case <-settled:
		case <-time.After(startupWait):
		case <-ctx.Done():
		}
	})
	if g.GRPC == nil {
		startRelay()
		return g.accept(ctx, &running, func(client net.Conn) { g.relay.Serve(ctx, client, nil) })
	}
	mode, err := g.newGRPCMode(given, startRelay)
	if err != nil {
		return err
	}
	running.Go(func() { mode.run(ctx, given) })
	return g.accept(ctx, &running, func(client net.Conn) { mode.serve(ctx, client) })
}

// accept serves each client in a goroutine of running. A client over the limit is accepted and
// closed, because it would hang if it were left in the listen queue.
func (g *gateway) accept(ctx context.Context, running *sync.WaitGroup, serve func(net.Conn)) error {
	failures := rate.Sometimes{Interval: logInterval}
	for {
		client, err := g.listener.Accept()
		switch {
		case err != nil && ctx.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return err
		case err != nil:
			failures.Do(func() { g.log.Error("cannot accept connections", "error", err) })
			time.Sleep(acceptPause)
		case g.takeSlot():
			running.Go(func() {
				defer g.slots.Release(1)
				serve(client)
			})
		default:
			g.noteRefusal()
			client.Close()
		}
	}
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
