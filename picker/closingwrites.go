package picker

import (
	"context"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
)

// closingWritesTimeout is how long Close waits for the closing writes. The connections then get 500 ms to end, and Close
// has to take under a second.
const closingWritesTimeout = 400 * time.Millisecond

// sendClosingWrites makes one attempt for each write, on the given connection, which may be nil. gRPC closes the policy
// after it has stopped taking calls, but before it closes the connections.
func sendClosingWrites(ready balancer.Picker, writes []*inflight.ClosingWrite) {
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
			withConn(ctx, ready, func(conn grpc.ClientConnInterface) {
				_, _ = pb.NewKVClient(conn).Txn(ctx, w.Request, w.Options...) // The key also ends with its lease.
			})
		})
	}
}
