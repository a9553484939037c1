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
	total      Bytes      // All that the holders hold.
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

// Reserve waits until the budget has room, and the client is within its share. A reservation may exceed that room, so that no
// response is too large to be served. began is when the call arrived, which decides its place in the queue.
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

// counted is at most half of the budget. An account can exceed its share with messages that nothing can hold back, such as
// events, but that never stops the others.
func (b *Budget) counted(a *account) Bytes { return min(a.held, b.limit/2) }

// isWithinShare reports whether an account may be granted more. With calls it may exceed its part while half of the budget is
// free. With streams it may take all, because its program may read the earlier ones only after this one.
func (b *Budget) isWithinShare(a *account) bool {
	switch {
	case a.held < b.limit/sharePart:
		return true
	case b.kind == ofStreams:
		return b.total < b.limit
	}
	return b.total < b.limit/2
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
