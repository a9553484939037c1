package picker

import (
	"context"
	"net"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/resolver"

	"github.com/quorumwise/quorumwise/picker/internal/dial"
	"github.com/quorumwise/quorumwise/picker/internal/route"
)

// NewSubConn implements balancer.ClientConn for the child. It hooks into the handshake, which sees
// the raw connection of any dialer after gRPC has set its own socket options.
func (p *policy) NewSubConn(addresses []resolver.Address, opts balancer.NewSubConnOptions) (balancer.SubConn, error) {
	built := p.endpoints.opts
	hooked := hookedBundle{transport: built.DialCreds}
	if built.CredsBundle != nil {
		hooked = hookedBundle{built.CredsBundle.TransportCredentials(), built.CredsBundle.PerRPCCredentials()}
	}
	//lint:ignore SA1019 The suggested attributes cannot wrap credentials that clientv3 has chosen.
	opts.CredsBundle = hooked
	//lint:ignore SA1019 Only passing several addresses is deprecated, and the child passes one.
	return p.ClientConn.NewSubConn(addresses, opts)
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

// handshakeHook protects a new connection and hands it to its member.
type handshakeHook struct {
	credentials.TransportCredentials
}

func (h handshakeHook) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	dial.Protect(conn)
	attributes := credentials.ClientHandshakeInfoFromContext(ctx).Attributes
	if m, ok := attributes.Value(connKey{}).(*route.Conn); ok && attributes.Value(generationKey{}) == m.Generation.Load() {
		conn = m.Dialed(conn)
	}
	return h.TransportCredentials.ClientHandshake(ctx, authority, conn)
}

func (h handshakeHook) Clone() credentials.TransportCredentials {
	return handshakeHook{h.TransportCredentials.Clone()}
}
