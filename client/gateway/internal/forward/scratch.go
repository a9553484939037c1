package forward

import (
	"math/bits"
	"sync"
)

// maxScratchBits limits pooled buffers to 4 MiB. Larger messages are rare, and their buffers would linger.
const maxScratchBits = 22

// scratchPool has buffers for encoded messages, in each power of two. Unlike gRPC's pools it does not clear them, because
// the codec overwrites all that it uses.
type scratchPool [maxScratchBits + 1]sync.Pool

var scratch = new(scratchPool)

// Get implements mem.BufferPool.
func (p *scratchPool) Get(length int) *[]byte {
	class := bits.Len(uint(max(length, 1) - 1))
	if class > maxScratchBits {
		return new(make([]byte, length))
	}
	buffer, isPooled := p[class].Get().(*[]byte)
	if !isPooled {
		buffer = new(make([]byte, 1<<class))
	}
	*buffer = (*buffer)[:length]
	return buffer
}

// Put implements mem.BufferPool.
func (p *scratchPool) Put(buffer *[]byte) {
	if class := bits.Len(uint(cap(*buffer) - 1)); class <= maxScratchBits {
		p[class].Put(buffer)
	}
}
