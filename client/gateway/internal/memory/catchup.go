package memory

import (
	"cmp"
	"context"
	"time"
)

// A member sends a watch its history unasked, and nothing says how much that will be. So a stream reserves a guess before it
// creates a watch at an old revision, and holds that until its first events come or seem not to.

const (
	// The guess begins at maxHistory. It shrinks by a guessDecay-th with each watch whose history was small, so that thousands
	// of quiet watches resume without a long queue.
	maxHistory, minHistory Bytes = 512 << 10, 32 << 10
	guessDecay                   = 32
	// historyWait is how long events may take. A member looks for watches that are behind every 100 ms.
	historyWait = 250 * time.Millisecond
	// maxHistoryWait applies instead while other watches get large histories, behind which the member may have queued this one.
	maxHistoryWait = 2 * time.Second
)

// catchUps is what the latest histories have shown.
type catchUps struct {
	open      int       // How many streams hold or await a reservation.
	guess     Bytes     // It is zero while none does.
	lastLarge time.Time // When a large history last arrived.
}

// CatchUp is the reservation of a watch stream for a history.
type CatchUp struct {
	hold   *Hold
	began  time.Time
	expiry *time.Timer // It is nil after the end. The lock of the budget guards it.
}

// BeginCatchUp waits until a stream may ask for history. The reservation ends by itself unless [CatchUp.End] comes first.
func (b *Budget) BeginCatchUp(ctx context.Context, a *Account) (*CatchUp, error) {
	b.update(func() { b.catchUps.open++ })
	hold, err := b.Reserve(ctx, a, guessed, time.Now())
	if err != nil {
		b.update(b.catchUps.close)
		return nil, err
	}
	c := &CatchUp{hold: hold, began: time.Now()}
	b.update(func() { c.expiry = time.AfterFunc(historyWait, c.expire) })
	return c, nil
}

// guessed stands for a size that is chosen only when its reservation is granted.
const guessed Bytes = -1

func (c *catchUps) currentGuess() Bytes { return cmp.Or(c.guess, maxHistory) }

func (c *catchUps) close() {
	c.open--
	if c.open == 0 {
		c.guess = 0
	}
}

// End releases the reservation. wasLarge says whether the stream has got a large response. A nil CatchUp does nothing.
func (c *CatchUp) End(wasLarge bool) {
	if c != nil {
		c.hold.budget.update(func() { c.end(wasLarge) })
	}
}

// IsOver reports whether the reservation has ended. That is so for a nil CatchUp.
func (c *CatchUp) IsOver() bool {
	if c == nil {
		return true
	}
	c.hold.budget.mu.Lock()
	defer c.hold.budget.mu.Unlock()
	return c.expiry == nil
}

func (c *CatchUp) expire() {
	all := &c.hold.budget.catchUps
	c.hold.budget.update(func() {
		isMemberBusy := time.Since(all.lastLarge) < historyWait
		if c.expiry != nil && isMemberBusy && time.Since(c.began) < maxHistoryWait {
			c.expiry.Reset(historyWait)
			return
		}
		c.end(false)
	})
}

func (c *CatchUp) end(wasLarge bool) {
	if c.expiry == nil {
		return
	}
	c.expiry.Stop()
	c.expiry = nil
	c.hold.set(0, false)
	all := &c.hold.budget.catchUps
	if wasLarge {
		all.guess = maxHistory
		all.lastLarge = time.Now()
	} else {
		all.guess = max(minHistory, all.currentGuess()-all.currentGuess()/guessDecay)
	}
	all.close()
}
