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

// This file keeps the writes that the gate has held in the order in which their caller has made them. In the library, all
// goroutines that use one client are a single *caller*. In the gateway, each of its clients is a caller. See
// [inflight.CallerKey].
//
// A program with an event loop starts a write without waiting for the response to the previous one. On one connection,
// writes that are a moment apart reach the raft log in that order, and such programs rely on it. The gate would break this:
// when a check passes, gRPC wakes all waiting calls at once, and etcd runs each in a goroutine of its own.
//
// So each caller has a queue of its held writes, and of those that arrive behind them. For example, two writes arrive at
// 0 ms and 1 ms, and their check passes at 5 ms. They are then released at 5 ms and 6 ms.
//
// The order is given up for a write that is short of time ([gate.isHurried]), when a queue has maxQueued writes, and when
// releasing the writes has taken 200 ms longer than they were held (see catchUpAfter).

const (
	// simultaneous is the gap below which two writes have no order on one connection either. Such writes form a *batch*,
	// and are released together.
	simultaneous = 50 * time.Microsecond
	// maxSpacing is the longest pause between the release of two batches. It is enough for a busy member to propose the
	// first before the second arrives. While a queue catches up, catchUpSpacing is the longest pause instead.
	maxSpacing, catchUpSpacing = 5 * time.Millisecond, time.Millisecond
	// catchUpAfter is how long writes are released with the pauses with which they arrived. The pauses are then halved, so
	// that the queue catches up with a caller that keeps writing. Catching up takes as long as the writes were held. If the
	// queue is not empty another catchUpAfter later, the caller writes faster than timers fire, and the remaining writes
	// are released at once.
	catchUpAfter = 100 * time.Millisecond
	// maxTimerLag is how much delay late timers may add to a queue in total. Each timer can fire up to a millisecond late.
	maxTimerLag = 5 * time.Millisecond
	// maxQueued is the length at which a whole queue is released at once. gRPC picks every waiting write again each time
	// that one is released, so the work grows with the square of the length.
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
	last       queuedWrite // The write that was released last. Its call is nil before the first.
	releasedAt time.Time   // When the first write of that batch was released.
	plannedAt  time.Time   // When that batch would have been released if no timer had fired late.
	catchUpAt  time.Time   // When the pauses are halved. Zero before the gate has admitted a write.
	emptyBy    time.Time   // When the order is given up, and the remaining writes are released at once.
}

// isOver reports whether the queue has nothing left to keep in order: it is empty, and a new write could not overtake the
// one that was released last. It first removes the writes at the front that their callers have given up.
func (q *writeQueue) isOver(now time.Time) bool {
	for len(q.writes) > 0 && q.writes[0].call.Err() != nil {
		q.writes = q.writes[1:]
	}
	isUnanswered := q.last.call != nil && q.last.call.Err() == nil
	mayBeOvertaken := isUnanswered && now.Before(schedule.Earlier(q.releasedAt.Add(maxSpacing), q.emptyBy))
	return len(q.writes) == 0 && !mayBeOvertaken
}

// place returns the index of a write in the queue, and appends the write if it is not there yet.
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

// admit records that the gate has admitted the write at index i. If that write was held, it also sets the times at which
// the queue begins to catch up and gives up the order.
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

// dueAt returns when the write at index i is to be released. If an earlier batch is still waiting, it returns when to look
// at the write again.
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

// pauseBefore returns the pause between the release of the previous batch and that of w.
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

// hold gives a write that the gate does not admit yet a place in the queue of its caller.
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

// release reports whether a write that the gate admits may be sent now. It has to wait for its turn if its caller has a
// queue of earlier writes, see [writeQueue.dueAt]. A timer then has gRPC pick it again. A hurried write ([gate.isHurried])
// does not wait, and a queue that has reached maxQueued is released at once.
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

// wakeBy makes sure that gRPC picks the waiting writes again at the given time or earlier. It requires the lock.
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
