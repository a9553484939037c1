package memory

import (
	"context"
	"time"
)

// Hold is a part of a [Budget]. It is first a reservation, and then stands for a response that waits for its client.
// The methods of a nil Hold do nothing.
type Hold struct {
	budget       *Budget
	account      *account
	size         Bytes
	isDelivering bool
	released     chan struct{} // It is nil unless somebody waits for the release.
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

// AwaitRelease returns at once unless the client holds more than its part of the budget. A stream calls it before it asks for
// its next message, so that each of many unread streams holds only one.
func (h *Hold) AwaitRelease(ctx context.Context) {
	if h == nil {
		return
	}
	var released chan struct{}
	h.budget.update(func() {
		if h.size > 0 && h.account.held >= h.budget.limit/sharePart {
			released = make(chan struct{})
			h.released = released
		}
	})
	if released != nil {
		select {
		case <-released:
		case <-ctx.Done():
		}
	}
}

func (h *Hold) set(size Bytes, isDelivering bool) {
	b, a := h.budget, h.account
	b.used -= b.counted(a)
	a.held += size - h.size
	b.total += size - h.size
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
	if size == 0 && h.released != nil {
		close(h.released)
		h.released = nil
	}
	h.size = size
	h.isDelivering = isDelivering
}
