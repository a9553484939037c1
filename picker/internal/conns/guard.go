package conns

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
)

// guard keeps calls off one connection until that has been verified.
//
// The picker alone cannot do that. It names only a subchannel, and gRPC looks up the connection some time after the pick. A
// call that is held up in between can find the subchannel's next connection there, which may lead to another cluster.
// Per-RPC credentials are gRPC's only hook that belongs to a connection and can refuse a call before any of it is sent, so
// a guard takes their place.
type guard struct {
	isOpen atomic.Bool
	next   credentials.PerRPCCredentials // Those of the channel's credentials bundle, or nil.
}

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (g *guard) GetRequestMetadata(ctx context.Context, uri ...string) (map[string]string, error) {
	switch {
	case !g.isOpen.Load() && ctx.Value(anyPeerKey{}) == nil:
		return nil, inflight.ErrUnverified
	case g.next == nil:
		return nil, nil
	}
	return g.next.GetRequestMetadata(ctx, uri...)
}

// RequireTransportSecurity implements credentials.PerRPCCredentials.
func (g *guard) RequireTransportSecurity() bool {
	return g.next != nil && g.next.RequireTransportSecurity()
}

type anyPeerKey struct{}

// forAnyPeer returns a context whose calls pass a closed guard. It is for identifying and pinging the peer.
func forAnyPeer(ctx context.Context) context.Context {
	return context.WithValue(ctx, anyPeerKey{}, true)
}

// AdmitCalls opens the guard of each verified connection. The policy calls it after [Set.Topology], and before it routes
// calls by that topology.
func (set *Set) AdmitCalls() {
	for _, s := range set.slots {
		if g := s.sub.guard.Load(); g != nil && s.isUsable(set.adoption.cluster) {
			g.isOpen.Store(true)
		}
	}
}
