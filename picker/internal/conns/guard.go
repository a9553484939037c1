package conns

import (
	"context"
	"sync/atomic"
)

// guard keeps calls off one connection until that has been verified.
//
// The picker alone cannot do that. It names only a subchannel, and gRPC looks up the connection some time after the pick. A
// call that is held up in between can find the subchannel's next connection there, which may lead to another cluster.
// So the connection's [callHook] asks the guard.
type guard struct{ isOpen atomic.Bool }

// admits reports whether a call may be sent. A nil guard admits all.
func (g *guard) admits(ctx context.Context) bool {
	return g == nil || g.isOpen.Load() || ctx.Value(anyPeerKey{}) != nil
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
