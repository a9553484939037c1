package inflight

import (
	"context"
	"maps"
	"slices"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// ClosingWrite is a transaction that the policy sends when its channel is closed. It removes the key of a waiting Lock or
// Campaign, as a member would when the connection ends.
type ClosingWrite struct {
	Context context.Context // It has the metadata of the call, and never ends.
	Request *pb.TxnRequest
	Options []grpc.CallOption
}

// ClosingWrites are those of one policy. The zero value is ready for use, and it is safe for concurrent use.
type ClosingWrites struct {
	mu      sync.Mutex
	pending map[*ClosingWrite]struct{}
}

// Add registers a write.
func (l *ClosingWrites) Add(w *ClosingWrite) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pending == nil {
		l.pending = make(map[*ClosingWrite]struct{})
	}
	l.pending[w] = struct{}{}
}

// Remove reports false if it is too late, because [ClosingWrites.Take] has returned the write.
func (l *ClosingWrites) Remove(w *ClosingWrite) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, isPending := l.pending[w]
	delete(l.pending, w)
	return isPending
}

// Take returns the registered writes, and removes them.
func (l *ClosingWrites) Take() []*ClosingWrite {
	l.mu.Lock()
	defer l.mu.Unlock()
	writes := slices.Collect(maps.Keys(l.pending))
	clear(l.pending)
	return writes
}
