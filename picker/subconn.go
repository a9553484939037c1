package picker

import (
	"context"
	"net"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/balancer/base"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/resolver"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
)

var stillConnecting = balancer.State{ConnectivityState: connectivity.Connecting, Picker: base.NewErrPicker(balancer.ErrNoSubConnAvailable)}

func failedState(err error) balancer.State {
	return balancer.State{ConnectivityState: connectivity.TransientFailure, Picker: base.NewErrPicker(err)}
}

// subConn keeps one of gRPC's subchannels connected. Several can have the same address, which is how
// a client reaches each member behind a load balancer.
type subConn struct {
	sub   balancer.SubConn               // nil if the channel was closing
	state atomic.Pointer[balancer.State] // only gRPC's state listener writes it; each connection has its own picker
	user  atomic.Pointer[inflight.Conn]  // gets the sockets; nil if it is only held open
}

// subConnKey is the address attribute that holds the *subConn which a socket is for.
type subConnKey struct{}

// connector opens the subchannels of a policy.
type connector struct {
	channel balancer.ClientConn
	creds   credentials.Bundle
	changed func()
}

// newConnector hooks into the handshake, which sees the socket of any dialer.
func newConnector(channel balancer.ClientConn, opts balancer.BuildOptions, changed func()) connector {
	hooked := hookedBundle{transport: opts.DialCreds}
	if opts.CredsBundle != nil {
		hooked = hookedBundle{opts.CredsBundle.TransportCredentials(), opts.CredsBundle.PerRPCCredentials()}
	}
	return connector{channel: channel, creds: hooked, changed: changed}
}

func (c connector) open(address resolver.Address, user *inflight.Conn) *subConn {
	s := &subConn{}
	s.state.Store(&stillConnecting)
	s.user.Store(user)
	address.Attributes = address.Attributes.WithValue(subConnKey{}, s)
	opts := balancer.NewSubConnOptions{StateListener: func(state balancer.SubConnState) {
		s.onState(state)
		c.changed()
	}}
	//lint:ignore SA1019 The suggested attributes cannot wrap credentials that clientv3 has chosen.
	opts.CredsBundle = c.creds
	var err error
	//lint:ignore SA1019 Only passing several addresses is deprecated.
	if s.sub, err = c.channel.NewSubConn([]resolver.Address{address}, opts); err != nil {
		s.state.Store(new(failedState(err)))
		return s
	}
	s.sub.Connect()
	return s
}

// onState keeps reporting a failure until a connection is made. gRPC becomes idle after its backoff.
func (s *subConn) onState(state balancer.SubConnState) {
	switch state.ConnectivityState {
	case connectivity.Ready:
		s.state.Store(&balancer.State{ConnectivityState: connectivity.Ready, Picker: &readyPicker{s.sub}})
	case connectivity.TransientFailure:
		s.state.Store(new(failedState(state.ConnectionError)))
	case connectivity.Idle:
		if s.state.Load().ConnectivityState == connectivity.Ready {
			s.state.Store(&stillConnecting)
		}
		s.sub.Connect()
	}
}

// shutdown lets calls in flight continue. The receiver may be nil.
func (s *subConn) shutdown() {
	if s != nil && s.sub != nil {
		s.sub.Shutdown()
	}
}

type readyPicker struct{ sub balancer.SubConn }

// Pick implements balancer.Picker.
func (p *readyPicker) Pick(balancer.PickInfo) (balancer.PickResult, error) {
	return balancer.PickResult{SubConn: p.sub}, nil
}

// hookedBundle is a credentials.Bundle with the connection's own credentials behind a handshakeHook.
type hookedBundle struct {
	transport credentials.TransportCredentials
	perRPC    credentials.PerRPCCredentials
}

func (b hookedBundle) TransportCredentials() credentials.TransportCredentials {
	return handshakeHook{b.transport}
}

func (b hookedBundle) PerRPCCredentials() credentials.PerRPCCredentials { return b.perRPC }

func (b hookedBundle) NewWithMode(string) (credentials.Bundle, error) { return b, nil }

// handshakeHook hands a new socket to its user.
type handshakeHook struct {
	credentials.TransportCredentials
}

func (h handshakeHook) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	var user *inflight.Conn
	s, ok := credentials.ClientHandshakeInfoFromContext(ctx).Attributes.Value(subConnKey{}).(*subConn)
	if ok {
		user = s.user.Load()
	}
	if user == nil {
		return h.TransportCredentials.ClientHandshake(ctx, authority, conn)
	}
	conn, auth, err := h.TransportCredentials.ClientHandshake(ctx, authority, user.Dialed(conn))
	if err != nil {
		return nil, nil, err
	}
	_, hasTLS := auth.(credentials.TLSInfo)
	return user.Streams.Observe(conn, hasTLS), auth, nil
}

func (h handshakeHook) Clone() credentials.TransportCredentials {
	return handshakeHook{h.TransportCredentials.Clone()}
}

// withConn lets f make calls on one data connection, past all interceptors.
func withConn(ctx context.Context, ready balancer.Picker, f func(grpc.ClientConnInterface)) {
	picked, _ := ready.Pick(balancer.PickInfo{Ctx: ctx}) // A readyPicker never fails.
	producer, release := picked.SubConn.GetOrBuildProducer(subConnCaller{})
	defer release()
	f(producer.(grpc.ClientConnInterface))
}

// subConnCaller is gRPC's way for a balancer to make calls on one particular connection.
type subConnCaller struct{}

// Build implements balancer.ProducerBuilder.
func (subConnCaller) Build(conn any) (balancer.Producer, func()) { return conn, func() {} }
