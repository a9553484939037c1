package route

import (
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// Up to batchSize small reads within batchWindow go to the same member. They share system calls and
// read-index rounds there, which saves CPU on both sides. The window is shorter than clientv3's
// pause between retries, so a retry moves on.
const (
	batchSize   = 64
	batchWindow = 10 * time.Millisecond
)

// turns holds a policy's round-robin positions. Costly requests have their own, so that no
// pattern of cheap calls in between can keep them on one member.
type turns struct {
	ranged, logins, reads, writes, rest atomic.Uint32

	batched    atomic.Uint32 // reads in the current batch
	batchBegan atomic.Int64  // in Unix nanoseconds
}

// newTurns starts at random, so that the first calls of many clients spread too.
func newTurns() *turns {
	t := &turns{}
	t.ranged.Store(rand.Uint32())
	t.logins.Store(rand.Uint32())
	t.reads.Store(rand.Uint32())
	t.writes.Store(rand.Uint32())
	t.rest.Store(rand.Uint32())
	return t
}

// nextRead returns the turn of a small read. A race or a step of the clock only changes the length of a batch.
func (t *turns) nextRead(now time.Time) uint32 {
	if t.batched.Add(1) <= batchSize && now.UnixNano()-t.batchBegan.Load() < int64(batchWindow) {
		return t.reads.Load()
	}
	t.batched.Store(1)
	t.batchBegan.Store(now.UnixNano())
	return t.reads.Add(1)
}
