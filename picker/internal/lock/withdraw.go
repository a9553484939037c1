package lock

import (
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/send"
)

// withdrawalTimeout is how long we try to delete the key of an abandoned call. It outlasts a failover and a short
// outage. After that, the key blocks the queue until its lease ends or its owner calls again.
const withdrawalTimeout = time.Minute

// withdrawal deletes the key of a call that ends while it waits in the queue. The zero value has nothing to delete.
type withdrawal struct {
	call  *call
	write *inflight.LastWrite
	// atClose has the write too, because a closed channel takes no further call. It is nil without our policy.
	atClose *inflight.LastWrites
}

// prepare is called before each wait. The deletion is the same for all of them.
func (w *withdrawal) prepare(ctx context.Context, c *call, deletion *pb.TxnRequest) {
	if w.write != nil {
		return
	}
	w.call = c
	w.write = &inflight.LastWrite{Context: context.WithoutCancel(c.leaderMode.Replace(ctx)), Request: deletion, Options: c.options}
	if c.policy != nil {
		w.atClose = c.policy.LastWrites()
		w.atClose.Add(w.write)
	}
}

// cancel keeps the key. It fails if the channel is being closed and the deletion is already on its way, in which case
// the caller must not be told that it holds the lock.
func (w *withdrawal) cancel() error {
	if w.atClose != nil && !w.atClose.Remove(w.write) {
		return send.ErrClientClosed
	}
	return nil
}

// start deletes the key in the background, after the call has failed with the given error. That goroutine ends when the
// channel is closed, at the latest.
//
// After an error about the token, the key stays. The caller logs in and calls again, and then has its old place.
func (w *withdrawal) start(cause error) {
	if w.write == nil {
		return
	}
	if isAboutToken(cause) {
		_ = w.cancel()
		return
	}
	go func() {
		ctx, cancel := context.WithTimeout(w.write.Context, withdrawalTimeout)
		defer cancel()
		if _, err := request[pb.TxnResponse](ctx, w.call, pb.KV_Txn_FullMethodName, w.write.Request); !errors.Is(err, send.ErrClientClosed) {
			_ = w.cancel()
		}
	}()
}
