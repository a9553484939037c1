package memory

import "math"

// The size of a response is known only when it arrives, and a small read must not wait. So a read is first sent at once, with
// a limit on its response. If the response is larger, gRPC discards it unread and tells its size. The read then reserves that
// much, and is sent again.

// ReadKind keeps a burst of reads of one key from lowering the limit of a list.
type ReadKind int

// The kinds of reads.
const (
	OfKey ReadKind = iota
	OfRange
	readKinds
)

// SmallResponse is the size up to which a read never waits for memory.
const SmallResponse = 64 << 10

// Unlimited is the limit of a read whose response may have any size.
const Unlimited Bytes = math.MaxInt64

// unreservedPart is the part of the free budget that the reads without a reservation may take, as its divisor.
const unreservedPart = 3

// BeginRead returns how much the response to a read may take without a reservation. [Budget.EndRead] has to follow.
//
// The nth of the unanswered reads gets an nth of the room. So of a burst of equal responses, just as many pass as fit. A
// read that is alone has no limit, because it could reserve any size at once.
func (b *Budget) BeginRead(c *Client, kind ReadKind) Bytes {
	a := b.accountOf(c)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.unanswered[kind]++
	if b.unanswered[kind] == 1 && a.held == 0 && b.used < b.limit {
		return Unlimited
	}
	room := (b.limit-b.used)/unreservedPart - a.held
	return max(0, room) / Bytes(b.unanswered[kind])
}

// EndRead follows [Budget.BeginRead], after the response has been charged or the read has failed.
func (b *Budget) EndRead(kind ReadKind) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.unanswered[kind]--
}
