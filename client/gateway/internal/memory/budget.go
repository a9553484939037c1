// Package memory is for the gateway's gRPC mode, and bounds the bytes that large messages take on their way through it.
//
// gRPC reads a message whole, and queues it for a client without a limit on their total. So the gateway has to decide before
// it asks a member, and has to count a response until its client has taken it:
//
//	budget.go    the bytes of responses, and the queue of those who wait for some
//	account.go   what one connection holds, so that it cannot take everything
//	reads.go     how large the response to a read may be without a reservation
//	sizes.go     how large equal lists have been
//	catchup.go   what a watch stream reserves for its history; histories.go has the guess
//	stall.go     what becomes of connections that have stopped reading
//	requests.go  the bytes of requests, which cannot wait and are refused; arrivals.go has those that are incomplete
//
// Small messages are neither counted nor delayed. They are part of what a stream costs.
package memory

import (
	"context"
	"math"
	"runtime/debug"
	"slices"
	"sync"
	"time"
)

// Bytes is an amount of memory.
type Bytes int64

// defaultProcessLimit is the GOMEMLIMIT of the sidecar, which suits a container of 512 MiB.
const defaultProcessLimit Bytes = 400 << 20

// minLimit keeps a gateway working under any GOMEMLIMIT, even zero.
const minLimit Bytes = 8 << 20

// LimitOfProcess returns the size of a [Budget] that suits GOMEMLIMIT. The other half is for connections, streams, garbage
// and the reads that have no reservation.
func LimitOfProcess() Bytes {
	if limit := debug.SetMemoryLimit(-1); limit != math.MaxInt64 {
		return Bytes(limit) / 2
	}
	return defaultProcessLimit / 2
}

// Budget is the memory for all clients of a gateway. It is safe for concurrent use.
type Budget struct {
	limit    Bytes
	arrivals arrivals

	mu         sync.Mutex // Guards the following, and all accounts and holds.
	used       Bytes      // The sum of [Budget.counted] over the holders.
	holders    map[*Account]struct{}
	queue      []*Account // Those that have waiters, the oldest first.
	servesLast bool       // The next turn is that of the end of the queue.
	stallTimer *time.Timer

	unanswered [readKinds]int // See reads.go.
	catchUps   int            // How many streams hold or await a reservation for a history.
	histories  histories      // Of their burst.
	requests   Bytes
}

// NewBudget returns a budget with limit bytes for responses, and as many for requests.
func NewBudget(limit Bytes) *Budget {
	return &Budget{limit: max(limit, minLimit), holders: make(map[*Account]struct{})}
}

// Hold is a part of a [Budget]. It is first a reservation, and then stands for a response that waits for its client.
// The methods of a nil Hold do nothing.
type Hold struct {
	budget       *Budget
	account      *Account
	size         Bytes
	isDelivering bool
}

// waiter is a reservation that has not been granted yet.
type waiter struct {
	hold    *Hold
	size    Bytes
	decided chan error // It has room for its one result.
}

// Charge counts bytes that exist already. It never waits.
func (b *Budget) Charge(a *Account, size Bytes) *Hold {
	h := &Hold{budget: b, account: a}
	h.Resize(size)
	return h
}

// Reserve waits until both the budget and the account have room. A reservation may exceed that room, so that no response
// is too large to be served. began is when the call arrived, which decides its place in the queue.
func (b *Budget) Reserve(ctx context.Context, a *Account, size Bytes, began time.Time) (*Hold, error) {
	w := &waiter{hold: &Hold{budget: b, account: a}, size: size, decided: make(chan error, 1)}
	b.update(func() {
		if len(a.waiters) == 0 {
			b.enqueue(a, began)
		}
		a.waiters = append(a.waiters, w)
	})
	select {
	case err := <-w.decided:
		if err != nil {
			return nil, err
		}
		return w.hold, nil
	case <-ctx.Done():
		b.update(func() {
			b.setWaiters(a, slices.DeleteFunc(a.waiters, func(other *waiter) bool { return other == w }))
			w.hold.set(0, false) // It may just have been granted.
		})
		return nil, ctx.Err()
	}
}

// Resize corrects a reservation once the size of its response is known.
func (h *Hold) Resize(size Bytes) {
	if h != nil {
		h.budget.update(func() { h.set(size, h.isDelivering) })
	}
}

// Deliver says that from now on only the client keeps the bytes in memory.
func (h *Hold) Deliver() {
	if h != nil {
		h.budget.update(func() { h.set(h.size, h.size > 0) })
	}
}

// Release may be called more than once.
func (h *Hold) Release() {
	if h != nil {
		h.budget.update(func() { h.set(0, false) })
	}
}

func (h *Hold) set(size Bytes, isDelivering bool) {
	b, a := h.budget, h.account
	b.used -= b.counted(a)
	a.held += size - h.size
	b.used += b.counted(a)
	if a.held > 0 {
		b.holders[a] = struct{}{}
	} else {
		delete(b.holders, a)
	}
	switch {
	case isDelivering && !h.isDelivering:
		a.beginDelivery(time.Now())
	case h.isDelivering && !isDelivering:
		a.deliveries--
	}
	h.size = size
	h.isDelivering = isDelivering
}

// counted is at most half of the budget. An account can exceed its share with messages that nothing can hold back, such as
// events, but that never stops the others.
func (b *Budget) counted(a *Account) Bytes { return min(a.held, b.limit/2) }

// update calls change under the lock, and then grants what has become possible.
func (b *Budget) update(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
	for b.used < b.limit {
		a := b.nextInTurn()
		if a == nil {
			break
		}
		b.grantFirst(a)
	}
	if len(b.queue) > 0 && b.stallTimer == nil {
		b.stallTimer = time.AfterFunc(stallCheckInterval, b.checkStalls)
	}
}

func (b *Budget) enqueue(a *Account, began time.Time) {
	place := len(b.queue)
	for place > 0 && b.queue[place-1].waitsSince.After(began) {
		place--
	}
	a.waitsSince = began
	b.queue = slices.Insert(b.queue, place, a)
}

// nextInTurn returns an account that waits and is below its share, or nil. The two ends of the queue alternate. So nobody
// starves, and a newcomer does not wait behind a burst on hundreds of connections.
func (b *Budget) nextInTurn() *Account {
	inOrder := slices.All(b.queue)
	if b.servesLast {
		inOrder = slices.Backward(b.queue)
	}
	for _, a := range inOrder {
		if a.held < a.kind.share(b.limit) {
			return a
		}
	}
	return nil
}

// grantFirst serves one waiter. An account that has more moves to the middle of the queue, where it is last for both ends.
func (b *Budget) grantFirst(a *Account) {
	first, rest := a.waiters[0], a.waiters[1:]
	b.setWaiters(a, nil)
	if len(rest) > 0 {
		a.waiters = rest
		b.queue = slices.Insert(b.queue, len(b.queue)/2, a)
	}
	b.servesLast = !b.servesLast
	if first.size == guessed {
		first.size = b.histories.guess(time.Now())
	}
	first.hold.set(first.size, false)
	first.decided <- nil
}

// setWaiters takes an account that has no waiter left out of the queue.
func (b *Budget) setWaiters(a *Account, waiters []*waiter) {
	a.waiters = waiters
	if len(waiters) == 0 {
		b.queue = slices.DeleteFunc(b.queue, func(other *Account) bool { return other == a })
	}
}
