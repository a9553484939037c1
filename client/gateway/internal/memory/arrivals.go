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

// Arrivals divides the bytes from all clients into periods. It is safe for concurrent use.
type Arrivals struct {
	period Bytes
	count  atomic.Int64
	read   atomic.Int64

	mu                sync.Mutex
	current, previous chan struct{} // Each is closed at the end of the period after its own. Either may be nil.
}

// Begin is called before a request is received, and [Arrivals.End] afterwards. If the result is not nil and is closed first, the
// request has to be refused with [ErrTooManyRequests]. A small request is complete long before.
func (a *Arrivals) Begin() (overdue <-chan struct{}) {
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

// End follows [Arrivals.Begin].
func (a *Arrivals) End() { a.count.Add(-1) }

// NoteRead takes the size of each read from a client's connection.
func (a *Arrivals) NoteRead(bytes int) {
	if total := Bytes(a.read.Add(int64(bytes))); total%a.period >= Bytes(bytes) {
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
