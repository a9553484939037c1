package memory

import (
	"sync"
	"sync/atomic"
)

// A client sends the frames of concurrent requests in turn, so a thousand large ones are nearly all in memory before the first
// is complete and can be counted. gRPC does not show how much of a request has arrived. But the incomplete requests cannot
// have more than all connections have carried since the oldest of them began.

// maxUnwatched is how many requests may be arriving at once without that bound.
const maxUnwatched = 32

// arrivals divides the bytes from all clients into periods, each of which has half of the budget.
type arrivals struct {
	count atomic.Int64
	read  atomic.Int64

	mu                sync.Mutex
	current, previous chan struct{} // Each is closed at the end of the period after its own. Either may be nil.
}

// BeginArrival is called before a request that can be large is received, and [Budget.EndArrival] afterwards. If the result is
// not nil and is closed first, the request has to be refused with [ErrTooManyRequests]. A small request is complete long before.
func (b *Budget) BeginArrival() (overdue <-chan struct{}) {
	a := &b.arrivals
	if a.count.Add(1) <= maxUnwatched {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.current == nil {
		a.current = make(chan struct{})
	}
	return a.current
}

// EndArrival follows [Budget.BeginArrival].
func (b *Budget) EndArrival() { b.arrivals.count.Add(-1) }

// NoteRead takes the size of each read from a client's connection.
func (b *Budget) NoteRead(bytes int) {
	a, period := &b.arrivals, int64(b.limit/2)
	if total := a.read.Add(int64(bytes)); total%period >= int64(bytes) {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.previous != nil {
		close(a.previous)
	}
	a.previous = a.current
	a.current = nil
}
