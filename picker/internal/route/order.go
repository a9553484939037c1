package route

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
)

// gRPC wakes all waiting calls at once, and etcd runs each call in a goroutine of its own. So writes that the gate has
// held would reach the log in any order, while one connection keeps that of writes which are a moment apart. Programs
// with an event loop rely on this. The types in this file release the held writes of a caller in their order of arrival,
// and a moment apart.

const (
	// Writes that arrive within simultaneous of each other have no order on one connection either, and leave together.
	simultaneous = 50 * time.Microsecond
	// maxSpacing is the longest pause between two writes that are released. It is enough for a busy member to propose the
	// first. While a queue catches up, it is catchUpSpacing.
	maxSpacing, catchUpSpacing = 5 * time.Millisecond, time.Millisecond
	// For catchUpAfter, writes leave with the pauses with which they arrived. The pauses are then halved, so that the queue
	// catches up with a caller that keeps writing. That takes as long as the writes were held. If it has failed after
	// another catchUpAfter, because the caller writes faster than timers fire, the rest leaves at once.
	catchUpAfter = 100 * time.Millisecond
	// maxTimerLag is how far a queue may fall behind because timers fire late, which is by up to a millisecond each.
	maxTimerLag = 5 * time.Millisecond
	// maxQueued is the length at which a queue is released at once. gRPC picks every waiting write again for each that
	// leaves, so the work grows with its square.
	maxQueued = 256
)

// queuedWrite is a write that has been held, or that has arrived behind one.
type queuedWrite struct {
	call     *inflight.Call
	arrived  time.Time
	batch    time.Time     // The arrival of the first in a series of simultaneous writes.
	spacing  time.Duration // The pause between the previous batch and this one.
	admitted time.Time     // When the gate first admitted it, or zero.
	held     bool          // The gate has not admitted it yet.
}

// writeQueue holds the waiting writes of one caller, in their order of arrival.
type writeQueue struct {
	writes     []queuedWrite
	last       queuedWrite // The one that was released last. Its call is nil before the first.
	releasedAt time.Time   // When the first of its batch was.
	plannedAt  time.Time   // When that would have been with punctual timers.
	catchUpAt  time.Time   // When the pauses are halved. Zero before the gate has admitted a write.
	emptyBy    time.Time   // When the order is given up.
}

// isOver reports whether the queue has nothing left to keep in order. It first removes the writes at the front that
// have been given up.
func (q *writeQueue) isOver(now time.Time) bool {
	for len(q.writes) > 0 && q.writes[0].call.Err() != nil {
		q.writes = q.writes[1:]
	}
	isUnanswered := q.last.call != nil && q.last.call.Err() == nil
	mayBeOvertaken := isUnanswered && now.Before(schedule.Earlier(q.releasedAt.Add(maxSpacing), q.emptyBy))
	return len(q.writes) == 0 && !mayBeOvertaken
}

// place returns the index of a write, and appends it if it has none.
func (q *writeQueue) place(c *inflight.Call, arrived time.Time) int {
	if i := slices.IndexFunc(q.writes, func(w queuedWrite) bool { return w.call == c }); i >= 0 {
		return i
	}
	previous := q.last
	if len(q.writes) > 0 {
		previous = q.writes[len(q.writes)-1]
	}
	w := queuedWrite{call: c, arrived: arrived, batch: previous.batch, spacing: previous.spacing}
	if gap := arrived.Sub(previous.arrived); gap >= simultaneous {
		w.batch, w.spacing = arrived, min(gap, maxSpacing)
	}
	q.writes = append(q.writes, w)
	return len(q.writes) - 1
}

// admit takes in that the gate admits the write at index i.
func (q *writeQueue) admit(now time.Time, i int) {
	w := &q.writes[i]
	if w.held || w.admitted.IsZero() {
		w.admitted = now
	}
	if w.held {
		w.held, q.catchUpAt = false, cmp.Or(q.catchUpAt, now.Add(catchUpAfter))
		q.emptyBy = schedule.Later(q.emptyBy, now.Add(now.Sub(w.arrived)+2*catchUpAfter))
	}
}

// dueAt returns when the write at index i is to be released or, if others are ahead of it, looked at again.
func (q *writeQueue) dueAt(now time.Time, i int) time.Time {
	switch w := q.writes[i]; {
	case !w.batch.Equal(q.writes[0].batch):
		return schedule.Earlier(now.Add(maxSpacing), q.emptyBy)
	case w.batch.Equal(q.last.batch):
		return now
	default:
		return schedule.Earlier(schedule.Earlier(q.releasedAt, q.plannedAt.Add(maxTimerLag)).Add(q.pauseBefore(w)), q.emptyBy)
	}
}

func (q *writeQueue) pauseBefore(w queuedWrite) time.Duration {
	if q.releasedAt.Before(q.catchUpAt) {
		return w.spacing
	}
	return min(w.spacing/2, catchUpSpacing)
}

func (q *writeQueue) release(now time.Time, i int) {
	if w := q.writes[i]; !w.batch.Equal(q.last.batch) {
		q.plannedAt, q.releasedAt = schedule.Later(q.plannedAt.Add(q.pauseBefore(w)), w.admitted), now
	}
	q.last = q.writes[i]
	q.writes = slices.Delete(q.writes, i, i+1)
}

// writeOrder holds the queues of one policy. It is safe for concurrent use.
type writeOrder struct {
	wake   func()       // It has gRPC pick the waiting calls again, and must not block.
	queued atomic.Int32 // The number of queues. While there is none, a write takes no lock.

	mu     sync.Mutex // Guards the following.
	queues map[inflight.CallerKey]*writeQueue
	timer  *time.Timer
	wakeAt time.Time
}

// hold keeps the place of a write that the gate does not admit.
func (o *writeOrder) hold(now time.Time, c *inflight.Call, arrived time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	q := o.queueOf(now, c.Caller)
	if q == nil {
		if o.queues == nil {
			o.queues = make(map[inflight.CallerKey]*writeQueue)
		}
		q = &writeQueue{}
		o.queues[c.Caller] = q
		o.queued.Add(1)
	}
	if len(q.writes) < maxQueued {
		i := q.place(c, arrived)
		q.writes[i].held = true
	}
}

// release reports whether a write that the gate admits may be sent now. Otherwise it is picked again when that can have
// changed. One that is hurried does not wait for those before it.
func (o *writeOrder) release(now time.Time, c *inflight.Call, arrived time.Time, hurried bool) bool {
	if o.queued.Load() == 0 {
		return true
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	q := o.queueOf(now, c.Caller)
	if q == nil {
		return true
	}
	if len(q.writes) >= maxQueued {
		o.remove(c.Caller)
		o.wake()
		return true
	}
	i := q.place(c, arrived)
	q.admit(now, i)
	if due := q.dueAt(now, i); due.After(now) && !hurried {
		o.wakeBy(now, due)
		return false
	}
	if q.release(now, i); len(q.writes) > 0 && !q.writes[0].batch.Equal(q.last.batch) {
		o.wakeBy(now, q.dueAt(now, 0))
	}
	return true
}

// forgetIdle removes the queues that are over, because their callers may be gone.
func (o *writeOrder) forgetIdle(now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for caller := range o.queues {
		o.queueOf(now, caller)
	}
}

// queueOf removes the queue of a caller if it is over, and returns it otherwise. It requires the lock.
func (o *writeOrder) queueOf(now time.Time, caller inflight.CallerKey) *writeQueue {
	if q := o.queues[caller]; q != nil && q.isOver(now) {
		o.remove(caller)
	}
	return o.queues[caller]
}

// remove requires the lock.
func (o *writeOrder) remove(caller inflight.CallerKey) {
	delete(o.queues, caller)
	o.queued.Add(-1)
}

// wakeBy requires the lock.
func (o *writeOrder) wakeBy(now, at time.Time) {
	switch {
	case o.wakeAt.After(now) && !o.wakeAt.After(at):
		return
	case o.timer == nil:
		o.timer = time.AfterFunc(at.Sub(now), o.wake)
	default:
		o.timer.Reset(at.Sub(now))
	}
	o.wakeAt = at
}
