package conns

import (
	"context"
	"net"
	"sync/atomic"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/balancer/base"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/resolver"

	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/picker/internal/heldtoken"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
)

// connectingState makes calls wait for a connection.
var connectingState = balancer.State{ConnectivityState: connectivity.Connecting, Picker: base.NewErrPicker(balancer.ErrNoSubConnAvailable)}

// lostState is the state of a subchannel whose connection has ended. It lasts until [Set.reconnect].
var lostState = balancer.State{ConnectivityState: connectivity.Idle}

// failedState fails calls with err, unless they wait for ready.
func failedState(err error) balancer.State {
	return balancer.State{ConnectivityState: connectivity.TransientFailure, Picker: base.NewErrPicker(err)}
}

// subConn is one of gRPC's subchannels. Several can have the same address, which is how a client reaches each member
// behind a load balancer.
type subConn struct {
	sub balancer.SubConn // It is nil if the channel was already closing.
	// state is written by gRPC's state listener, except to leave lostState. It has a new picker for each new connection.
	state atomic.Pointer[balancer.State]
	// owner is the record that is given each socket of this subchannel. It is nil once the subchannel belongs to no slot,
	// and is only held open by a pinSearch.
	owner atomic.Pointer[inflight.Conn]
	// guard is that of the newest connection. The first connection needs none, because no call has picked the subchannel before.
	guard atomic.Pointer[guard]
	// tokens knows which tokens are held on the newest connection. It is nil if the calls have none.
	tokens atomic.Pointer[heldtoken.Conn]
}

// subConnKey is the key of the address attribute that tells the handshake which *subConn a new socket belongs to.
type subConnKey struct{}

// connector opens the subchannels of one policy.
type connector struct {
	channel  balancer.ClientConn
	creds    hookedBundle
	onChange func() // It is called after each change in the state of a subchannel.
}

// newConnector returns a connector whose subchannels show us their sockets. The policy needs those to see when a byte last
// arrived, and to reset a connection. It gets them by wrapping the credentials' handshake, which works with any dialer.
func newConnector(channel balancer.ClientConn, opts balancer.BuildOptions, onChange func()) connector {
	hooked := hookedBundle{transport: opts.DialCreds}
	if opts.CredsBundle != nil {
		hooked = hookedBundle{transport: opts.CredsBundle.TransportCredentials(), perRPC: opts.CredsBundle.PerRPCCredentials()}
	}
	return connector{channel: channel, creds: hooked, onChange: onChange}
}

// open creates a subchannel and starts connecting it. If gRPC refuses, the result stays in a failed state.
func (c connector) open(address resolver.Address, owner *inflight.Conn) *subConn {
	s := &subConn{}
	s.state.Store(&connectingState)
	s.owner.Store(owner)
	address = endpoint.ShowingServerName(address)
	address.Attributes = address.Attributes.WithValue(subConnKey{}, s)
	opts := balancer.NewSubConnOptions{StateListener: func(state balancer.SubConnState) {
		s.onState(state)
		c.onChange()
	}}
	//lint:ignore SA1019 The suggested attributes cannot wrap credentials that clientv3 has chosen.
	opts.CredsBundle = hookedBundle{transport: c.creds.transport, perRPC: c.creds.perRPC, tokens: c.creds.tokens, of: s}
	var err error
	//lint:ignore SA1019 Only passing several addresses is deprecated.
	if s.sub, err = c.channel.NewSubConn([]resolver.Address{address}, opts); err != nil {
		s.state.Store(new(failedState(err)))
		return s
	}
	s.sub.Connect()
	return s
}

// onState is the state listener. A subchannel becomes idle when it has lost its connection, and at the end of gRPC's
// backoff. In the second case it tries again at once. After a failed attempt the state stays TransientFailure until one
// succeeds, as in gRPC's own policies.
func (s *subConn) onState(state balancer.SubConnState) {
	switch state.ConnectivityState {
	case connectivity.Ready:
		s.state.Store(&balancer.State{ConnectivityState: connectivity.Ready, Picker: &readyPicker{s}})
	case connectivity.TransientFailure:
		s.state.Store(new(failedState(state.ConnectionError)))
	case connectivity.Idle:
		if s.state.Load().ConnectivityState == connectivity.Ready {
			s.state.Store(&lostState)
		} else {
			s.sub.Connect()
		}
	}
}

// shutdown stops the subchannel from taking new calls, but lets those in flight continue. The receiver may be nil.
func (s *subConn) shutdown() {
	if s != nil && s.sub != nil {
		s.sub.Shutdown()
		s.tokens.Swap(nil).Close()
	}
}

// readyPicker always picks one subchannel. A new one is made for each connection, so it also identifies that connection.
type readyPicker struct{ of *subConn }

// Pick implements balancer.Picker. If the connection has ended, a call waits for the policy's next routes, and so does
// not count as sent.
func (p *readyPicker) Pick(balancer.PickInfo) (balancer.PickResult, error) {
	if p.of.state.Load().Picker != balancer.Picker(p) {
		return balancer.PickResult{}, balancer.ErrNoSubConnAvailable
	}
	return balancer.PickResult{SubConn: p.of.sub}, nil
}

// hookedBundle is a credentials.Bundle with the channel's own credentials, whose handshake goes through a handshakeHook.
type hookedBundle struct {
	transport credentials.TransportCredentials
	perRPC    credentials.PerRPCCredentials
	tokens    *heldtoken.Detector // Nil if the calls have no token.
	of        *subConn            // The subchannel that has the bundle.
}

func (b hookedBundle) TransportCredentials() credentials.TransportCredentials {
	return handshakeHook{b.transport}
}

// PerRPCCredentials is called by gRPC for each new connection.
func (b hookedBundle) PerRPCCredentials() credentials.PerRPCCredentials {
	hook := callHook{next: b.perRPC, guard: b.of.guard.Load()}
	if b.tokens != nil {
		hook.tokens = b.tokens.NewConn(b.of.callDirectly, b.of.freeStreams)
		b.of.tokens.Swap(hook.tokens).Close()
	}
	if hook.guard == nil && hook.tokens == nil {
		return b.perRPC // A hook costs each call some allocations.
	}
	return hook
}

func (b hookedBundle) NewWithMode(string) (credentials.Bundle, error) { return b, nil }

// freeStreams is a [heldtoken.FreeStreams].
func (s *subConn) freeStreams() (count int64, isKnown bool) {
	owner := s.owner.Load()
	if owner == nil {
		return 0, false
	}
	held, limit := owner.Streams.Usage()
	return max(limit-held, 0), limit > 0
}

// handshakeHook gives each new socket to the owner of its subchannel, and otherwise leaves the handshake to the wrapped credentials.
type handshakeHook struct {
	credentials.TransportCredentials
}

func (h handshakeHook) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	var owner *inflight.Conn
	s, ok := credentials.ClientHandshakeInfoFromContext(ctx).Attributes.Value(subConnKey{}).(*subConn)
	if ok {
		owner = s.owner.Load()
	}
	if owner == nil {
		return h.TransportCredentials.ClientHandshake(ctx, authority, conn)
	}
	conn, auth, err := h.TransportCredentials.ClientHandshake(ctx, authority, owner.Dialed(conn))
	if err != nil {
		return nil, nil, err
	}
	return owner.Streams.Observe(conn), auth, nil
}

func (h handshakeHook) Clone() credentials.TransportCredentials {
	return handshakeHook{h.TransportCredentials.Clone()}
}
