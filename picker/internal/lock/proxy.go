package lock

import (
	"context"
	"runtime"
	"sync"
	"time"
	"weak"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
)

// etcd's grpc-proxy can add a namespace to every key, but adds none in the lock and election RPCs. Our recipe would
// queue in that namespace, and so share the lock with whoever holds it through the proxy's own RPC. So the first call
// of a channel finds out whether it leads to members, and leaves the RPCs to anything else.

// proxyMemory is how long a channel is taken to lead to a proxy. The application may replace that endpoint by members.
const proxyMemory = time.Minute

// peer is what a channel was found to lead to.
type peer struct {
	isProxy bool
	probed  time.Time
}

// peers holds a peer for each weak pointer to a channel.
var peers sync.Map

// isBehindProxy costs the first call of a channel one round trip.
func (c *call) isBehindProxy(ctx context.Context) (bool, error) {
	key := weak.Make(c.channel)
	if stored, found := peers.Load(key); found {
		if known := stored.(peer); !known.isProxy || time.Since(known.probed) < proxyMemory {
			return known.isProxy, nil
		}
	}
	isProxy, err := c.probe(ctx)
	if err != nil {
		return false, err
	}
	if _, wasKnown := peers.Swap(key, peer{isProxy: isProxy, probed: time.Now()}); !wasKnown {
		runtime.AddCleanup(c.channel, func(key weak.Pointer[grpc.ClientConn]) { peers.Delete(key) }, key)
	}
	return isProxy, nil
}

func (c *call) probe(ctx context.Context) (isProxy bool, _ error) {
	for paced := (send.Pauses{}); ; {
		_, response, err := c.watchUntil(ctx, rpc.ProxyProbe, nil, (*pb.WatchResponse).GetCreated)
		switch {
		case err == nil:
			return !rpc.IsAnswerOfMember(response), nil
		case status.Code(err) == codes.Unimplemented: // A proxy that passes on only some services.
			return true, nil
		case !isTransient(err) || !paced.Wait(ctx):
			return false, err
		}
	}
}
