package memory

import (
	"context"
	"time"
)

// A member sends a watch its history unasked, and nothing says how much that will be. So a stream reserves a guess before it
// creates a watch at an old revision, and holds that until its first events come or seem not to.

// guessed stands for a size that is chosen only when its reservation is granted.
const guessed Bytes = -1

// CatchUp is the reservation of a watch stream for a history. The methods of a nil CatchUp do nothing.
type CatchUp struct {
	hold *Hold

	// The lock of the budget guards these.
	due    time.Time   // When the watch was created, or requested if it has not been yet.
	expiry *time.Timer // It is nil after the end.
}

// BeginCatchUp waits until a stream may ask for history. The reservation ends by itself unless [CatchUp.End] comes first.
func (b *Budget) BeginCatchUp(ctx context.Context, client *Client) (*CatchUp, error) {
	b.update(func() {
		if b.catchUps == 0 {
			b.histories = newHistories(time.Now())
		}
		b.catchUps++
	})
	hold, err := b.Reserve(ctx, client, guessed, time.Now())
	if err != nil {
		b.update(func() { b.catchUps-- })
		return nil, err
	}
	c := &CatchUp{hold: hold, due: time.Now()}
	b.update(func() { c.expiry = time.AfterFunc(maxHistoryWait, func() { c.update(c.expire) }) })
	return c, nil
}

// NoteCreated starts the wait for the history. An overloaded member or gateway delays the creation too, so counting from the
// request would let more streams in just when fewer should be.
func (c *CatchUp) NoteCreated() {
	c.update(func(all *histories) {
		if c.expiry != nil {
			c.due = time.Now()
			c.expiry.Reset(all.wait())
		}
	})
}

// End releases the reservation, and takes the size of the history. A large one is also worth knowing shortly after the
// reservation has expired.
func (c *CatchUp) End(size Bytes) {
	c.update(func(all *histories) {
		if delay := time.Since(c.due); c.expiry != nil || size >= minHistory && delay < maxHistoryWait {
			all.note(time.Now(), size, delay)
		}
		c.release()
	})
}

// IsOpen reports whether the reservation still holds.
func (c *CatchUp) IsOpen() (isOpen bool) {
	c.update(func(*histories) { isOpen = c.expiry != nil })
	return isOpen
}

func (c *CatchUp) update(change func(*histories)) {
	if c != nil {
		c.hold.budget.update(func() { change(&c.hold.budget.histories) })
	}
}

func (c *CatchUp) expire(all *histories) {
	switch left := all.wait() - time.Since(c.due); {
	case c.expiry == nil:
	case left > 0: // The wait has grown meanwhile.
		c.expiry.Reset(left)
	default:
		all.noteSilence()
		c.release()
	}
}

func (c *CatchUp) release() {
	if c.expiry == nil {
		return
	}
	c.expiry.Stop()
	c.expiry = nil
	c.hold.set(0, false)
	c.hold.budget.catchUps--
}
