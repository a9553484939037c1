// Package pending is for a gateway that is stopping, and tells it when it may close its connections.
//
// Behind a socket unit, new calls wait from the moment that clients are told to leave until the next process runs. The
// gateway cannot wait for its connections to end, because one with a watch, or with a client that does not react, never
// does. So it counts the work that finishes by itself, and waits only for that.
package pending

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// arrivalWait is the time for the requests that a local client has sent before it was told to leave. See also [Work.AllowForDistance].
	arrivalWait = 50 * time.Millisecond
	// deliveryWait is the time for the last response to get through the buffers of the server and the kernel.
	deliveryWait = 50 * time.Millisecond
	// standbyAfter is the wait after which a Lock or Campaign is taken for that of a standby, whose turn may never come.
	standbyAfter = time.Second
	// pollInterval is how often a stop reads the counters. Polling keeps locks and channels out of the path of each call.
	pollInterval = 5 * time.Millisecond
)

// Work counts what a stop has to wait for. It is safe for concurrent use.
type Work struct {
	begun, ended atomic.Uint64
	stopping     context.Context // It ends when Finish is called.
	beginStop    context.CancelFunc
	isLate       atomic.Bool // The last requests of all clients have had time to arrive.

	distantClients atomic.Int64 // It counts the clients whose last requests may still be on their way.
}

// New returns a count of zero.
func New() *Work {
	w := &Work{}
	w.stopping, w.beginStop = context.WithCancel(context.Background())
	return w
}

// Begin makes a stop wait for a matching call of [Work.End].
func (w *Work) Begin() { w.begun.Add(1) }

// End undoes one call of [Work.Begin].
func (w *Work) End() { w.ended.Add(1) }

// Unfinished returns how much work is in flight.
func (w *Work) Unfinished() uint64 {
	ended := w.ended.Load()
	return w.begun.Load() - ended
}

// BeginQueued is like [Work.Begin] for a call that waits for its turn at a lock or in an election. A stop does not wait for
// one that is already older than standbyAfter.
func (w *Work) BeginQueued() (end func()) {
	w.Begin()
	endOnce := sync.OnceFunc(w.End)
	standby := time.AfterFunc(standbyAfter, func() {
		if w.stopping.Err() == nil {
			endOnce()
		}
	})
	return func() {
		standby.Stop()
		endOnce()
		// If a standby does get its turn during a stop, its response needs deliveryWait like any other.
		w.Begin()
		w.End()
	}
}

// AtStop runs prepare in a goroutine of its own when the stop begins, and makes the stop wait for it.
func (w *Work) AtStop(prepare func()) (cancel func() bool) {
	return context.AfterFunc(w.stopping, func() {
		w.Begin()
		defer w.End()
		prepare()
	})
}

// Stopping returns a channel that is closed when the stop begins.
func (w *Work) Stopping() <-chan struct{} { return w.stopping.Done() }

// IsLate reports whether a request that arrives now was sent after its client had been told to leave.
func (w *Work) IsLate() bool { return w.isLate.Load() }

// Finish begins the stop. It returns when the last requests have arrived and there has been no work for deliveryWait, or when ctx ends.
func (w *Work) Finish(ctx context.Context) {
	w.beginStop()
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	began := time.Now()
	for lastBusy := began; !w.IsLate() || time.Since(lastBusy) < deliveryWait; {
		endedBefore := w.ended.Load()
		select {
		case <-poll.C:
		case <-ctx.Done():
			return
		}
		if w.begun.Load() != endedBefore { // Something was in flight at some time during this interval.
			lastBusy = time.Now()
		}
		w.isLate.Store(time.Since(began) >= arrivalWait && w.distantClients.Load() == 0)
	}
}
