package memory

import (
	"context"
	"slices"
	"sync"
	"time"
)

// sharePart is the part of a budget that one connection is sure of, as its divisor. A few responses at once keep it busy.
const sharePart = 8

// Budget is the memory for one kind of response to all clients. It is safe for concurrent use.
type Budget struct {
	limit Bytes
	kind  kind

	mu         sync.Mutex // Guards the following, and all accounts and holds.
	used       Bytes      // The sum of [Budget.counted] over the holders.
	holders    map[*account]struct{}
	queue      []*account // Those that have waiters, the oldest first.
	servesLast bool       // The next turn is that of the end of the queue.
	hasGranted bool       // A waiter has been served since the last check for stalls.
	stallTimer *time.Timer

	unanswered [readKinds]int // See reads.go.
	catchUps   int            // How many streams hold or await a reservation for a history.
	histories  histories      // Of their burst.
}

func newBudget(limit Bytes, k kind) *Budget {
	return &Budget{limit: limit, kind: k, holders: make(map[*account]struct{})}
}

func (b *Budget) accountOf(c *Client) *account { return &c.accounts[b.kind] }

// Hold is a part of a [Budget]. It is first a reservation, and then stands for a response that waits for its client.
// The methods of a nil Hold do nothing.
type Hold struct {
	budget       *Budget
	account      *account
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
func (b *Budget) Charge(c *Client, size Bytes) *Hold {
	h := &Hold{budget: b, account: b.accountOf(c)}
	h.Resize(size)
	return h
}

// Reserve waits until the budget has room, and the client is within its share. A reservation may exceed that room, so that no response
// is too large to be served. began is when the call arrived, which decides its place in the queue.
func (b *Budget) Reserve(ctx context.Context, c *Client, size Bytes, began time.Time) (*Hold, error) {
	a := b.accountOf(c)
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
	a.changed = time.Now()
	b.used += b.counted(a)
	if a.held > 0 {
		b.holders[a] = struct{}{}
	} else {
		delete(b.holders, a)
	}
	switch {
	case isDelivering && !h.isDelivering:
		a.deliveries++
	case h.isDelivering && !isDelivering:
		a.deliveries--
		a.idleChecks = 0
	}
	h.size = size
	h.isDelivering = isDelivering
}

// counted is at most half of the budget. An account can exceed its share with messages that nothing can hold back, such as
// events, but that never stops the others.
func (b *Budget) counted(a *account) Bytes { return min(a.held, b.limit/2) }

// isWithinShare reports whether an account may be granted more. It may exceed its part while half of the budget is free.
func (b *Budget) isWithinShare(a *account) bool {
	return a.held < b.limit/sharePart || b.used < b.limit/2
}

// update calls change under the lock, and then grants what has become possible.
func (b *Budget) update(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
	for b.used < b.limit {
		a := b.nextInTurn(b.isWithinShare)
		if a == nil {
			break
		}
		b.grantFirst(a)
	}
	if len(b.queue) > 0 && b.stallTimer == nil {
		b.stallTimer = time.AfterFunc(stallCheckInterval, b.checkStalls)
	}
}

func (b *Budget) enqueue(a *account, began time.Time) {
	place := len(b.queue)
	for place > 0 && b.queue[place-1].waitsSince.After(began) {
		place--
	}
	a.waitsSince = began
	b.queue = slices.Insert(b.queue, place, a)
}

// nextInTurn returns an account that waits and is eligible, or nil. The two ends of the queue alternate. So nobody
// starves, and a newcomer does not wait behind a burst on hundreds of connections.
func (b *Budget) nextInTurn(isEligible func(*account) bool) *account {
	inOrder := slices.All(b.queue)
	if b.servesLast {
		inOrder = slices.Backward(b.queue)
	}
	for _, a := range inOrder {
		if isEligible(a) {
			return a
		}
	}
	return nil
}

// grantFirst serves one waiter. An account that has more moves to the middle of the queue, where it is last for both ends.
func (b *Budget) grantFirst(a *account) {
	first, rest := a.waiters[0], a.waiters[1:]
	b.setWaiters(a, nil)
	if len(rest) > 0 {
		a.waiters = rest
		b.queue = slices.Insert(b.queue, len(b.queue)/2, a)
	}
	b.servesLast = !b.servesLast
	b.hasGranted = true
	if first.size == guessed {
		first.size = b.histories.guess(time.Now())
	}
	first.hold.set(first.size, false)
	first.decided <- nil
}

// setWaiters takes an account that has no waiter left out of the queue.
func (b *Budget) setWaiters(a *account, waiters []*waiter) {
	a.waiters = waiters
	if len(waiters) == 0 {
		b.queue = slices.DeleteFunc(b.queue, func(other *account) bool { return other == a })
	}
}
