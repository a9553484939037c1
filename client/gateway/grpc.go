package gateway

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"github.com/quorumwise/quorumwise/client/gateway/internal/forward"
	"github.com/quorumwise/quorumwise/client/gateway/internal/mux"
	"github.com/quorumwise/quorumwise/client/gateway/internal/seeds"
	"github.com/quorumwise/quorumwise/picker"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

const (
	// defaultMaxRequestBytes is above the 10 MiB that etcd recommends at most, so the refusal is usually etcd's own.
	defaultMaxRequestBytes = 16 << 20
	// reportInterval is how often /health and the metrics are brought up to date with the picker.
	reportInterval = 250 * time.Millisecond
	// relayMemory is how long the relay counts as in use after a client. A single request raises no shipped alert.
	relayMemory = 5 * time.Minute
	// stopGrace lets the calls in flight finish at shutdown. Streams never do.
	stopGrace = time.Second
)

// causeTLSRelayed means that clients speak TLS to a gateway without a certificate, which can only relay them.
const causeTLSRelayed prober.Cause = "tls_relayed"

// grpcMode serves the connections of a gateway with [Config.GRPC].
type grpcMode struct {
	*gateway
	startRelay func()
	endpoints  *manual.Resolver
	channel    *grpc.ClientConn
	server     *grpc.Server
	beginStop  context.CancelFunc // It has watch streams tell their clients where to resume.
	handoff    *mux.Handoff
	relayedTLS atomic.Bool
	refusals   rate.Sometimes
}

func (g *gateway) newGRPCMode(given seeds.List, startRelay func()) (*grpcMode, error) {
	m := &grpcMode{
		gateway: g, startRelay: startRelay, endpoints: manual.NewBuilderWithScheme("gateway"),
		handoff: mux.NewHandoff(g.listener.Addr()), refusals: rate.Sometimes{Interval: logInterval},
	}
	m.endpoints.InitialState(resolverState(given))
	var err error
	if m.channel, err = m.newChannel(); err != nil {
		return nil, fmt.Errorf("--grpc: %w", err)
	}
	stopping, beginStop := context.WithCancel(context.Background())
	m.beginStop = beginStop
	m.server = forward.NewServer(forward.Config{
		Stopping: stopping,
		Channel:  m.channel, MaxRequestBytes: cmp.Or(g.GRPC.MaxRequestBytes, defaultMaxRequestBytes), AdvertiseURL: g.GRPC.AdvertiseClientURL,
		OnPlainMemberList: sync.OnceFunc(func() {
			g.log.Warn("a client has listed the members, and bypasses the gateway if it follows their URLs", "remedy", "give --advertise-client-url")
		}),
	})
	return m, nil
}

func resolverState(given seeds.List) (state resolver.State) {
	for _, e := range given.Endpoints() {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: e.Address, ServerName: e.ServerName})
	}
	return state
}

// newChannel has no credentials per call, so a forwarded call can carry no token but its caller's.
func (m *grpcMode) newChannel() (*grpc.ClientConn, error) {
	policy := picker.Config{Discovery: m.discoveryMode(), StallTolerance: m.StallTolerance}
	options := policy.BindProxy(m.log, m.User, m.Password)
	serviceConfig, err := json.Marshal(map[string][]map[string]picker.Config{"loadBalancingConfig": {{picker.Name: policy}}})
	if err != nil {
		return nil, err
	}
	return grpc.NewClient("gateway:///etcd", append(options,
		grpc.WithDefaultServiceConfig(string(serviceConfig)),
		grpc.WithChainUnaryInterceptor(picker.Unary), grpc.WithChainStreamInterceptor(picker.Stream()),
		grpc.WithDefaultCallOptions(forward.CallOptions()...),
		grpc.WithResolvers(m.endpoints), grpc.WithContextDialer(m.dial), grpc.WithTransportCredentials(m.Credentials),
		grpc.WithConnectParams(prober.Reconnect), grpc.WithIdleTimeout(0),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 2 * time.Minute}), // As in package client.
		grpc.WithStaticStreamWindowSize(forward.StreamWindow), grpc.WithStaticConnWindowSize(forward.ConnWindow),
	)...)
}

// run follows the seeds and reports the picker's view until ctx ends, and then stops serving.
func (m *grpcMode) run(ctx context.Context, given seeds.List) {
	var running sync.WaitGroup
	defer running.Wait()
	defer m.stop()
	defer m.report(view{}) // The metrics outlive the gateway.
	m.channel.Connect()
	running.Go(func() { _ = m.server.Serve(m.handoff) }) // It fails only when it is stopped.
	newSeeds := make(chan seeds.List)
	running.Go(func() { m.source().Follow(ctx, given, newSeeds, m.log) })
	for {
		if s := picker.Snapshot(ctx, m.channel); s != nil {
			m.report(m.viewOf(s))
		}
		select {
		case <-ctx.Done():
			return
		case changed := <-newSeeds:
			m.endpoints.UpdateState(resolverState(changed))
		case <-time.After(reportInterval):
		}
	}
}

var tlsRelayed = prober.Warning{
	Cause:  causeTLSRelayed,
	Detail: "a client has spoken TLS, so its connection was only relayed, and is closed in a failover",
	Remedy: "give the gateway --cert-file and --key-file",
}

// forRelayed says of the relay's warnings that they do not concern gRPC calls.
func forRelayed(warnings []prober.Warning) (worded []prober.Warning) {
	for _, w := range warnings {
		w.Detail = "for relayed connections, such as JSON: " + w.Detail
		worded = append(worded, w)
	}
	return worded
}

// relayWarnings returns none while the relay is not in use.
func (m *grpcMode) relayWarnings() []prober.Warning {
	if u := m.relay.Usage(); len(u.Endpoints) == 0 && time.Since(u.LastEnded) > relayMemory {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return forRelayed(m.followed.warnings)
}

func (m *grpcMode) viewOf(s *prober.Snapshot) view {
	v := view{members: s.Members, warnings: discovery.MergeWarnings(s.Warnings, m.relayWarnings()), quorum: s.Lost.IsZero()}
	if len(s.Members) == 1 {
		only := judgeOnlyMember(time.Now(), s, m.channel.GetState() == connectivity.Ready)
		v.members, v.quorum = []prober.Member{only}, only.State == prober.Healthy
	}
	if m.relayedTLS.Load() {
		v.warnings = append(slices.Clip(v.warnings), tlsRelayed)
	}
	return v
}

func (m *grpcMode) stop() {
	defer m.channel.Close()
	force := time.AfterFunc(stopGrace, m.server.Stop)
	defer force.Stop()
	m.beginStop()
	m.server.GracefulStop()
}

// serve returns when the connection has ended.
func (m *grpcMode) serve(ctx context.Context, raw net.Conn) {
	client, spoken, err := mux.Sniff(ctx, raw, m.GRPC.ServerTLS)
	if err != nil {
		raw.Close()
		if !errors.Is(err, io.EOF) && ctx.Err() == nil { // TCP health checks connect and leave.
			m.refusals.Do(func() { m.log.Warn("a client was refused", "client", raw.RemoteAddr().String(), "error", err) })
		}
		return
	}
	switch {
	case spoken == mux.GRPC:
		m.serveGRPC(client)
	case spoken == mux.Mixed, spoken == mux.HTTP2 && m.GRPC.MemberTLS == nil: // Without TLS, etcd takes all HTTP/2 for gRPC.
		m.serveMixed(ctx, client)
	default:
		m.serveRelayed(ctx, client, spoken)
	}
}

func (m *grpcMode) serveGRPC(client net.Conn) {
	grpcConnections.Inc()
	defer grpcConnections.Dec()
	m.handoff.Serve(forward.Count(client))
}

func (m *grpcMode) serveRelayed(ctx context.Context, client net.Conn, spoken mux.Protocol) {
	if spoken == mux.TLS && !m.relayedTLS.Swap(true) {
		m.log.Warn(tlsRelayed.Detail, "cause", tlsRelayed.Cause, "remedy", tlsRelayed.Remedy)
	}
	m.startRelay()
	config, err := m.memberTLS(spoken)
	if err != nil {
		m.log.Error("cannot relay a connection", "error", err)
		client.Close()
		return
	}
	m.relay.Serve(ctx, client, config)
}

// memberTLS returns nil unless the gateway has to make its own TLS handshake with a member.
func (m *grpcMode) memberTLS(spoken mux.Protocol) (*tls.Config, error) {
	if m.GRPC.MemberTLS == nil || spoken == mux.TLS {
		return nil, nil
	}
	config, err := m.GRPC.MemberTLS()
	if err != nil {
		return nil, err
	}
	config = config.Clone()
	if config.NextProtos = []string{"http/1.1"}; spoken == mux.HTTP2 {
		config.NextProtos = []string{"h2"}
	}
	return config, nil
}
