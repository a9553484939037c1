package conns

import (
	"context"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
)

// closingWritesTimeout is how long closing a client waits for the closing writes. The connections then get another 500 ms to
// end, and docs/client.md says that Close takes under a second.
const closingWritesTimeout = 400 * time.Millisecond

// SendClosingWrites deletes the keys of the Lock and Campaign calls that were still waiting when the client was closed. It
// makes one attempt for each, on the connection that ready picks, and does nothing if ready is nil. It waits for at most
// closingWritesTimeout.
//
// The policy has to send these writes itself. When gRPC closes it, the channel takes no more calls, but the connections
// are still open.
func SendClosingWrites(ready balancer.Picker, writes []*inflight.ClosingWrite) {
	if ready == nil {
		return
	}
	deadline := time.Now().Add(closingWritesTimeout)
	var sending sync.WaitGroup
	defer sending.Wait()
	for _, w := range writes {
		sending.Go(func() {
			ctx, cancel := context.WithDeadline(w.Context, deadline)
			defer cancel()
			callDirectly(ready, func(conn grpc.ClientConnInterface) {
				_, _ = pb.NewKVClient(conn).Txn(ctx, w.Request, w.Options...) // After a failure, the key stays until its lease ends.
			})
		})
	}
}
