package gateway

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"github.com/quorumwise/quorumwise/client/gateway/internal/forward"
	"github.com/quorumwise/quorumwise/client/gateway/internal/jsonapi"
	"github.com/quorumwise/quorumwise/client/gateway/internal/mux"
	"github.com/quorumwise/quorumwise/client/gateway/internal/seeds"
	"github.com/quorumwise/quorumwise/picker"
	"github.com/quorumwise/quorumwise/prober"
)

const (
	// defaultMaxRequestBytes is above the 10 MiB that etcd recommends at most, so the refusal is usually etcd's own.
	defaultMaxRequestBytes = 16 << 20
	// viewInterval is how often the picker's view is read, which has no member checked. While the failover of a relayed
	// connection depends on the view, it is read every relayViewInterval.
	viewInterval, relayViewInterval = 250 * time.Millisecond, 25 * time.Millisecond
)

// grpcMode forwards each call of gRPC or JSON over a channel with the picker. Its view of the cluster is the picker's.
type grpcMode struct {
	config Config
	parts  parts

	endpoints *manual.Resolver
	channel   *grpc.ClientConn
	calls     *forward.Server
	handoff   *mux.Handoff // For the connections that carry only gRPC.
	http      *httpServer

	sockets      context.Context // When it ends, the sockets of all clients are closed.
	closeSockets context.CancelFunc

	lastRequest  time.Time   // When run last had the members checked. Only run uses it.
	wasConnected atomic.Bool // The channel has reached a member at some time.
	firstAnswer  sync.Once   // See hasGRPC.
	needsRelay   atomic.Bool // Some client has depended on the relay's failover.
	refusals     refusalLog

	// These are nil unless there is something to warn of. See [grpcMode.findings].
	memberListClient atomic.Pointer[string] // The address of the latest client that has listed the members.
	tlsMismatch      atomic.Pointer[prober.Warning]
}

func newGRPCMode(c Config, p parts, given seeds.List, address net.Addr) (*grpcMode, error) {
	advertised, err := c.GRPC.advertisedURLs()
	if err != nil {
		return nil, err
	}
	m := &grpcMode{
		config: c, parts: p, endpoints: manual.NewBuilderWithScheme("gateway"), handoff: mux.NewHandoff(address),
		refusals: refusalLog{log: p.log},
	}
	if given != nil {
		m.start(given)
	}
	if m.channel, err = m.newChannel(); err != nil {
		return nil, fmt.Errorf("--grpc: %w", err)
	}
	m.sockets, m.closeSockets = context.WithCancel(context.Background())
	maxRequestBytes := cmp.Or(c.GRPC.MaxRequestBytes, defaultMaxRequestBytes)
	m.calls = forward.NewServer(forward.Config{
		Channel: m.channel, MaxRequestBytes: maxRequestBytes, Log: p.log,
		AdvertiseURLs: advertised, OnPlainMemberList: func(client string) { m.memberListClient.Store(&client) },
	})
	api := jsonapi.Config{MaxRequestBytes: maxRequestBytes, HasGRPC: m.hasGRPC, PrefersMember: c.Prefer == First || c.Prefer == Leader}
	m.http = newHTTPServer(address, m.calls, p.relay, api, func(r *http.Request) error {
		if dependsOnRelay(r) {
			m.needsRelay.Store(true)
		}
		return m.prepareRelay(r.Context())
	})
	m.http.pages = newPageGuard(c, address)
	return m, nil
}

// start takes the first seeds. Until then, gRPC holds every call.
func (m *grpcMode) start(given seeds.List) {
	m.endpoints.UpdateState(resolverState(given))
	// JSON requests can arrive before the first view. Their probe would find no endpoint, and back off.
	m.parts.relay.SetView(view{given: given, shared: given.Addresses()}.forRelay())
}

func resolverState(given seeds.List) (state resolver.State) {
	for _, e := range given.Endpoints() {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: e.Address, ServerName: e.ServerName})
	}
	return state
}

// newChannel has no credentials per call, so a forwarded call can carry no token but its caller's. Its
// flow-control windows are static, so a stream that its client does not read takes a fixed amount of memory.
func (m *grpcMode) newChannel() (*grpc.ClientConn, error) {
	policy := picker.Config{
		Discovery: m.config.discoveryMode(), StallTolerance: m.config.StallTolerance, CheckInterval: m.config.CheckInterval,
		PasswordSource: m.config.PasswordSource,
	}
	options := policy.BindProxy(m.parts.log, m.config.User, m.config.Password)
	serviceConfig, err := json.Marshal(map[string][]map[string]picker.Config{"loadBalancingConfig": {{picker.Name: policy}}})
	if err != nil {
		return nil, err
	}
	return grpc.NewClient("gateway:///etcd", append(options,
		grpc.WithDefaultServiceConfig(string(serviceConfig)),
		grpc.WithChainUnaryInterceptor(picker.Unary), grpc.WithChainStreamInterceptor(picker.Stream()),
		grpc.WithDefaultCallOptions(forward.CallOptions()...),
		grpc.WithResolvers(m.endpoints), grpc.WithContextDialer(m.parts.dial), grpc.WithTransportCredentials(m.config.Credentials),
		grpc.WithConnectParams(prober.Reconnect), grpc.WithIdleTimeout(0),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 2 * time.Minute}), // As in package client.
		grpc.WithStaticStreamWindowSize(forward.StreamWindow), grpc.WithStaticConnWindowSize(forward.ConnWindow),
	)...)
}

// run follows the seeds and publishes the picker's view until ctx ends, and then stops serving.
func (m *grpcMode) run(ctx context.Context, given seeds.List, newSeeds <-chan seeds.List) {
	var running sync.WaitGroup
	defer m.channel.Close()
	defer running.Wait()
	m.channel.Connect()
	running.Go(func() { _ = m.calls.Serve(m.handoff) }) // It fails only when it is stopped.
	running.Go(m.http.run)
	defer m.stop()
	if given == nil {
		if given = awaitSeeds(ctx, given, newSeeds); given == nil {
			return
		}
		m.start(given)
	}
	running.Go(func() { m.explainMissingConnection(ctx) })
	m.parts.views.acceptRefreshes(ctx)
	var refreshed chan<- view // Nil unless somebody waits for a current view.
	for {
		m.noteConnection()
		isAwaited, isRelaying := refreshed != nil || !m.parts.views.isSettled(), m.parts.relay.IsInUse()
		interval := viewInterval
		if isAwaited || isRelaying {
			interval = relayViewInterval
		}
		// The picker does not know of relayed connections, so their checks are requested here.
		checksAreDue := isRelaying && time.Since(m.lastRequest)+relayViewInterval >= m.config.CheckInterval
		if s := m.readSnapshot(ctx, isAwaited || checksAreDue); s != nil {
			m.parts.views.publish(m.viewOf(s, given), m.findings(s.Members)...)
		}
		if refreshed != nil {
			refreshed <- *m.parts.views.latest.Load()
			refreshed = nil
		}
		select {
		case <-ctx.Done():
			return
		case given = <-newSeeds:
			m.endpoints.UpdateState(resolverState(given))
		case refreshed = <-m.parts.views.refreshes:
		case <-time.After(interval):
		}
	}
}

// readSnapshot returns the picker's view, after a check of all members if checksFirst is set.
func (m *grpcMode) readSnapshot(ctx context.Context, checksFirst bool) *prober.Snapshot {
	if !checksFirst {
		return picker.LastSnapshot(ctx, m.channel)
	}
	m.lastRequest = time.Now()
	s := picker.Snapshot(ctx, m.channel)
	if isOutage := s != nil && !s.Lost.IsZero(); isOutage && m.config.CheckInterval != 0 {
		// The picker reports a rarely checked member as unknown in an outage, because that may have begun long ago. The
		// gateway has noticed it within its check interval, so the members keep their states, and /health outlasts an election.
		return picker.LastSnapshot(ctx, m.channel)
	}
	return s
}

// prepareRelay returns when the relay can choose a member for a client. The relay has no prober in this mode, and the
// picker checks an unused member only rarely. So before the relay's first connection, the view is refreshed as for a call
// of Health. While it has a connection, run keeps doing that. A second prober would double the checks.
func (m *grpcMode) prepareRelay(ctx context.Context) error {
	err := m.parts.views.awaitSettled(ctx)
	if err == nil && !m.parts.relay.IsInUse() {
		m.parts.views.current(ctx)
	}
	return err
}

func (m *grpcMode) viewOf(s *prober.Snapshot, given seeds.List) view {
	v := view{members: s.Members, quorum: s.Lost.IsZero(), hasProblem: s.HasPendingWarning, given: given, shared: given.Addresses(), incidents: s.Incidents()}
	if len(s.Members) == 1 {
		only := judgeOnlyMember(time.Now(), s, m.isConnected())
		v.members, v.quorum = []prober.Member{only}, only.State == prober.Healthy
	}
	return v.withWarnings(s.Warnings)
}

func (m *grpcMode) isConnected() bool { return m.channel.GetState() == connectivity.Ready }

// noteConnection reports whether the channel has ever reached a member.
func (m *grpcMode) noteConnection() bool {
	if m.isConnected() {
		m.wasConnected.Store(true)
	}
	return m.wasConnected.Load()
}

// hasGRPC is false for endpoints that serve only HTTP, such as etcd's --listen-client-http-urls or a web proxy. Their JSON
// can only be relayed, and the picker warns that its checks fail. After the first answer in HTTP, the channel gets time
// to connect, because etcd may just have started.
func (m *grpcMode) hasGRPC(ctx context.Context) bool {
	m.firstAnswer.Do(func() {
		ctx, cancel := context.WithTimeout(ctx, startupWait)
		defer cancel()
		for state := m.channel.GetState(); !m.noteConnection() && m.channel.WaitForStateChange(ctx, state); {
			state = m.channel.GetState()
		}
	})
	return m.noteConnection()
}

// serve returns when the connection has ended.
func (m *grpcMode) serve(ctx context.Context, raw net.Conn) {
	defer context.AfterFunc(m.sockets, func() { raw.Close() })()
	defer m.calls.Work().AllowForDistance(raw)()
	ctx, cancel := withHandshakeWait(ctx)
	defer cancel()
	client, spoken, err := mux.Sniff(ctx, raw, m.config.GRPC.ServerTLS)
	if err != nil {
		raw.Close()
		if ctx.Err() == nil {
			m.refusals.note(raw.RemoteAddr(), err)
		}
		return
	}
	grpcConnections.Inc()
	defer grpcConnections.Dec()
	if spoken == mux.GRPC {
		m.handoff.Serve(m.calls.Count(client))
	} else {
		m.http.serve(client)
	}
}
