package inflight

import (
	"context"
	"maps"
	"slices"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// LastWrite is a transaction that the policy sends when its channel is closed. It removes the key of a waiting Lock or
// Campaign, as a member would when the connection ends.
type LastWrite struct {
	Context context.Context // It has the metadata of the call, and never ends.
	Request *pb.TxnRequest
	Options []grpc.CallOption
}

// LastWrites are those of one policy. The zero value is ready for use, and it is safe for concurrent use.
type LastWrites struct {
	mu      sync.Mutex
	pending map[*LastWrite]struct{}
}

// Add registers a write.
func (l *LastWrites) Add(w *LastWrite) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pending == nil {
		l.pending = make(map[*LastWrite]struct{})
	}
	l.pending[w] = struct{}{}
}

// Remove reports false if it is too late, because [LastWrites.Take] has returned the write.
func (l *LastWrites) Remove(w *LastWrite) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, isPending := l.pending[w]
	delete(l.pending, w)
	return isPending
}

// Take returns the registered writes, and removes them.
func (l *LastWrites) Take() []*LastWrite {
	l.mu.Lock()
	defer l.mu.Unlock()
	writes := slices.Collect(maps.Keys(l.pending))
	clear(l.pending)
	return writes
}
