package inflight

import (
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// ErrTokenRejected ends a call that its member is bound to reject. The caller gets it as if the member had sent it.
var ErrTokenRejected = rpctypes.ErrGRPCInvalidAuthToken

// Wait is the time from one send of a call to its first response. A nil Wait has no response, and is not pending.
type Wait struct {
	Call  *Call
	Began time.Time

	timer       *time.Timer
	hasResponse atomic.Bool
}

// AwaitResponse calls onOverdue unless the member responds within the timeout. It does so even if the caller has given up
// by then, because all calls of a client can have a shorter deadline.
func (c *Call) AwaitResponse(timeout time.Duration, onOverdue func(*Wait)) {
	w := &Wait{Call: c, Began: time.Now()}
	w.timer = time.AfterFunc(timeout, func() { onOverdue(w) })
	c.wait.Swap(w).stop()
}

// NoteResult takes the result of a call, or of receiving on a stream. Any but a timeout or cancellation ends the [Wait].
func (c *Call) NoteResult(err error) {
	if c.wait.Load() != nil && !rpc.EndsLikeAContext(err) {
		c.wait.Swap(nil).stop()
	}
}

func (w *Wait) stop() {
	if w != nil {
		w.hasResponse.Store(true)
		w.timer.Stop()
	}
}

// HasResponse reports whether the member has responded, or the connection has failed.
func (w *Wait) HasResponse() bool { return w != nil && w.hasResponse.Load() }

// IsPending reports whether the caller still waits.
func (w *Wait) IsPending() bool { return w != nil && !w.hasResponse.Load() && w.Call.Err() == nil }
