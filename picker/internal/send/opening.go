package send

import (
	"context"
	"sync"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
)

// opening stands in for the Mover of a caller's first gRPC stream. gRPC holds a new stream until its connection has room, and
// writes can fill the connection to a lost member for etcd's request timeout. The caller has no stream to move yet, so the
// advice to leave ends the attempt, and [OpenStream] makes another.
type opening struct {
	mover inflight.Mover
	end   context.CancelCauseFunc

	mu              sync.Mutex
	isOver, hasLeft bool
}

// Advise implements inflight.Mover.
func (o *opening) Advise(advice inflight.Advice) {
	o.mu.Lock()
	o.hasLeft = o.hasLeft || !o.isOver && advice >= inflight.Leave
	hasLeft := o.hasLeft
	o.mu.Unlock()
	if hasLeft {
		o.end(nil)
	} else {
		o.mover.Advise(advice)
	}
}

// finish is called when gRPC has opened the stream or has failed to. It reports whether the attempt has been ended.
func (o *opening) finish() (hasLeft bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.isOver = true
	return o.hasLeft
}
