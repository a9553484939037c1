// Package gateway is for Go programs that embed the gateway, a proxy for etcd that keeps its clients on members that
// have a quorum. It gives failover to programs that cannot use [github.com/quorumwise/quorumwise/client], such as those
// in other languages. Most users run it as the command "quorumshim gateway". Import this package to run it inside your
// own program:
//
//	err := gateway.Run(ctx, gateway.Config{
//		ListenAddr: "127.0.0.1:23790",
//		Endpoints:  []string{"a:2379", "b:2379", "c:2379"},
//	})
//
// [Run] blocks until ctx is done. Clients use 127.0.0.1:23790 as their only etcd endpoint.
//
// # Modes
//
// By default, the gateway runs in gRPC mode. It serves etcd's gRPC and JSON APIs and chooses a member
// for each call, so a client's connection, watches and leases survive a failover. Other traffic, such as WebSocket
// connections, is relayed to one member. For members with TLS, see [GRPCConfig].
//
// With [Config.Relay], the gateway is a TCP relay. It copies bytes between each client and one member. To fail over, it
// holds the connection for up to 7 s, while a write can be in flight, and then closes it so that the client reconnects.
// Use the relay if clients authenticate to etcd with their own certificates.
//
// # Logs and metrics
//
// The gateway logs to [slog.Default], whose handler delays no call if it blocks. Importing this package registers the quorumwise_gateway_* metrics with
// Prometheus's default registry. [Config.MetricsListen] serves those and, in gRPC mode, the metrics of calls and
// failovers.
package gateway

// The gRPC mode is in grpcmode.go, and the relay mode in relaymode.go. Each mode has one view of the cluster, which
// publisher.go passes to the relay, the metrics and the health page. security.go and origin.go keep the gRPC mode from
// admitting more than etcd does.
//
// The work is done by the packages under internal:
//
//   - seeds reads the endpoints that flags and SRV records name.
//   - mux detects the protocol of a connection.
//   - forward passes gRPC calls to a channel that uses the picker.
//   - jsonapi translates etcd's JSON API into such calls.
//   - memory bounds what large messages take on their way through both.
//   - pending counts the work that a stop waits for (stop.go).
//   - relay passes the traffic that cannot be forwarded call by call to one member.

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coreos/go-systemd/v22/activation"
	"github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/quorumwise/quorumwise/client/gateway/internal/relay"
	"github.com/quorumwise/quorumwise/client/gateway/internal/seeds"
	"github.com/quorumwise/quorumwise/prober/incident"
)

const (
	// logInterval limits the messages that every new connection could cause.
	logInterval = time.Minute
	// acceptPause gives other connections time to free the resources that Accept lacked.
	acceptPause = 100 * time.Millisecond
)

// gateway accepts clients, and leaves them to its mode.
type gateway struct {
	Config
	parts
	listener  net.Listener
	dialer    func(context.Context, string) (net.Conn, error)
	clients   atomic.Int64 // It counts the open connections of clients. Only accept raises it.
	overLimit rate.Sometimes
	flushLog  func()

	certificates atomic.Pointer[CertificateReport] // The latest report, which is never nil.
}

// parts are what both modes work with.
type parts struct {
	dial  func(context.Context, string) (net.Conn, error)
	log   *slog.Logger // It never blocks.
	relay *relay.Relay
	views *publisher
}

// mode is a way to serve clients.
type mode interface {
	// run publishes the view of the cluster until ctx ends. If given is nil, it starts with the first of newSeeds.
	run(ctx context.Context, given seeds.List, newSeeds <-chan seeds.List)
	// serve returns when the connection has ended.
	serve(ctx context.Context, client net.Conn)
}

// Run serves clients until ctx is done, and then closes their connections and returns nil. In gRPC mode, calls in
// flight first get up to one second to finish.
//
// Run returns an error if c is invalid, if it would give clients more access than etcd does, if it cannot listen, or if
// DNS yields no address for any endpoint at startup and [Config.WaitForDNS] is not set. An unreachable member is not an
// error: the gateway keeps trying to connect.
//
// If systemd has passed a socket to the process, Run serves that socket instead of [Config.ListenAddr]. In a
// systemd service of Type=notify, Run also reports that the service is ready.
func Run(ctx context.Context, c Config) (err error) {
	if err := c.validate(); err != nil {
		return err
	}
	c = c.withDefaults()
	if c.MaxConnections, err = connectionLimit(c.MaxConnections, descriptorLimit()); err != nil {
		return err
	}
	err = c.inspectCertificates(ctx).Err
	if err != nil {
		return err
	}
	given, err := c.firstSeeds()
	if err != nil {
		return err
	}
	lis, err := listen(c.ListenAddr)
	if err != nil {
		return fmt.Errorf("--listen-addr: %w: want a free host:port", err)
	}
	defer lis.Close()
	if err := c.validateAccess(lis.Addr()); err != nil {
		return err
	}
	if c.GRPC, err = c.GRPC.withAdvertisedURL(lis.Addr()); err != nil {
		return err
	}
	g := newGateway(c, lis)
	defer g.flushLog()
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
	c = c.withDefaults()
	if c.Relay && c.Credentials == nil && c.source().NamesTLS() {
		slog.Warn("the endpoints ask for TLS, but the gateway connects to them in plain text", "remedy", "set Config.Credentials")
	}
	c.Credentials = c.memberCredentials()
	g := &gateway{
		Config: c, listener: lis, dialer: dialerBeside(lis),
		overLimit: rate.Sometimes{Interval: logInterval},
	}
	g.dial = g.dialMember
	g.certificates.Store(&CertificateReport{})
	g.log, g.flushLog = incident.NonBlocking(slog.Default())
	if c.dropsTLS() && isBeyondLoopback(lis.Addr()) {
		g.log.Warn("the members speak TLS, but the gateway serves plain text beyond loopback, so its clients' passwords and data cross the network unencrypted",
			"address", lis.Addr().String(), "remedy", "give --cert-file and --key-file, or listen on loopback")
	}
	g.relay = relay.New(c.forRelay(g.dial, g.noteRefusal))
	g.views = newPublisher(g.relay, c.Prefer, g.log)
	if !c.WaitForDNS {
		g.views.startSettling()
	}
	return g
}

// announce reports that the gateway is ready, unless its endpoints turn out to be bad input.
func (g *gateway) announce(ctx context.Context, given seeds.List) error {
	endpoints := given.Addresses()
	if g.WaitForDNS {
		endpoints, _ = g.source().Names() // firstSeeds has checked them.
	} else if err := g.source().Verify(ctx, given, g.listener.Addr()); ctx.Err() != nil {
		return nil
	} else if err != nil {
		return withWaitAdvice(err)
	}
	if _, err := daemon.SdNotify(false, daemon.SdNotifyReady); err != nil {
		// A process can inherit the variable from a service that has ended. If systemd does wait, its timeout ends the gateway.
		g.log.Warn("cannot tell systemd that the gateway is ready", "error", err, "remedy", "unset NOTIFY_SOCKET, unless systemd starts the gateway")
	}
	g.log.Info("listening", "address", g.listener.Addr().String(), "endpoints", endpoints, "max_connections", g.MaxConnections, "grpc", !g.Relay)
	return nil
}

// run follows the members and serves clients until ctx ends.
func (g *gateway) run(ctx context.Context, given seeds.List) error {
	defer g.views.close()
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tasks, ctx := errgroup.WithContext(ctx)
	defer context.AfterFunc(ctx, func() { g.listener.Close() })()

	m, err := g.newMode(given)
	if err != nil {
		return err
	}
	newSeeds := make(chan seeds.List)
	tasks.Go(func() error { return g.supplySeeds(ctx, given, newSeeds) })
	running.Go(func() { g.relay.Run(ctx) })
	running.Go(func() { g.watchCertificates(ctx) })
	running.Go(func() { m.run(ctx, given, newSeeds) })
	tasks.Go(func() error { return g.accept(ctx, &running, func(client net.Conn) { m.serve(ctx, client) }) })
	return tasks.Wait()
}

func (g *gateway) newMode(given seeds.List) (mode, error) {
	if g.Relay {
		return &relayMode{g.Config, g.parts}, nil
	}
	return newGRPCMode(g.Config, g.parts, given, g.listener.Addr())
}

// accept serves each client in a goroutine of running. A client over the limit is accepted and
// closed, because it would hang if it were left in the listen queue.
func (g *gateway) accept(ctx context.Context, running *sync.WaitGroup, serve func(net.Conn)) error {
	failures := rate.Sometimes{Interval: logInterval}
	for {
		client, err := g.listener.Accept()
		switch {
		case err != nil && ctx.Err() != nil:
			g.log.Info("stopping", "connections", g.clients.Load())
			return nil
		case errors.Is(err, net.ErrClosed):
			return err
		case err != nil:
			failures.Do(func() { g.log.Error("cannot accept connections", "error", err) })
			time.Sleep(acceptPause)
		case int(g.clients.Load()) < g.MaxConnections:
			g.clients.Add(1)
			running.Go(func() {
				defer g.clients.Add(-1)
				serve(client)
			})
		default:
			g.noteRefusal()
			client.Close()
		}
	}
}

// dialMember refuses addresses that lead back to the gateway, which members or the DNS may advertise.
func (g *gateway) dialMember(ctx context.Context, address string) (net.Conn, error) {
	conn, err := g.dialer(ctx, address)
	if err == nil && seeds.PointsAt(conn.RemoteAddr().String(), g.listener.Addr()) {
		conn.Close()
		return nil, fmt.Errorf("%s is this gateway itself", address)
	}
	return conn, err
}
