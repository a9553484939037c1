package lock

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"time"
	"weak"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
)

// etcd's grpc-proxy can add a namespace to every key, but adds none in the lock and election RPCs. Our recipe would
// queue in that namespace, and so not see who holds the lock through the proxy's own RPC. So the first call of a channel
// finds out whether there is a namespace, and then the RPCs are left to the proxy.

// namespaceMemory is how long a channel is taken to have a namespace. The application may replace the proxy by members.
const namespaceMemory = time.Minute

// namespaceProbe compares the empty key. A member rejects that before it looks at the token, and needs no quorum for it.
// With a namespace before it, the key is no longer empty.
var namespaceProbe = &pb.TxnRequest{Compare: []*pb.Compare{{}}}

// probeResult is what a channel was found to have.
type probeResult struct {
	hasNamespace bool
	at           time.Time
}

// probeResults holds a probeResult for each weak pointer to a channel.
var probeResults sync.Map

// hasNamespace costs the first call of a channel one round trip.
func (c *call) hasNamespace(ctx context.Context) (bool, error) {
	key := weak.Make(c.channel)
	if stored, found := probeResults.Load(key); found {
		if known := stored.(probeResult); !known.hasNamespace || time.Since(known.at) < namespaceMemory {
			return known.hasNamespace, nil
		}
	}
	result := probeResult{at: time.Now()}
	_, err := request[pb.TxnResponse](ctx, c, pb.KV_Txn_FullMethodName, namespaceProbe)
	switch answer := rpctypes.Error(err); {
	case errors.Is(answer, rpctypes.ErrEmptyKey):
	case errors.Is(answer, rpctypes.ErrNoSpace):
		return false, nil // etcd 3.4 then refuses every Txn, so the recipe cannot queue in the wrong place.
	case err == nil, isRefusal(err) && !isAboutToken(err):
		result.hasNamespace = true
	default:
		return false, err
	}
	if _, wasKnown := probeResults.Swap(key, result); !wasKnown {
		runtime.AddCleanup(c.channel, func(key weak.Pointer[grpc.ClientConn]) { probeResults.Delete(key) }, key)
	}
	return result.hasNamespace, nil
}
