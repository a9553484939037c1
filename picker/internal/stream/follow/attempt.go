package follow

import (
	"context"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/reopen"
)

// failurePause precedes an attempt after a transient failure. refusalPause does so when all members have refused the stream.
// They are asked again because one that would accept it may return.
const failurePause, refusalPause = 100 * time.Millisecond, time.Second

// attempt is one of the gRPC streams behind a [Stream]. It has at most one goroutine, which waits for one response and which
// cancel ends.
type attempt[T any] struct {
	owner  *Stream[T]
	ctx    context.Context
	cancel context.CancelFunc

	// results has room for the result of that one goroutine. So the goroutine ends even if the caller has stopped reading.
	results chan result[T]
	// The goroutine owns these two fields while it runs.
	plan   reopen.Plan
	opened *send.Stream // It is nil until the gRPC stream is open.

	// firstResponse is when the attempt had its first response, or zero. Only the caller's goroutine uses it.
	firstResponse time.Time

	mu          sync.Mutex      // Guards the following fields.
	advice      inflight.Advice // The policy's latest advice about its member.
	adviceSince time.Time       // When that advice last changed.
}

// result is a response that an attempt has received, or the error with which it has ended.
type result[T any] struct {
	from     *attempt[T]
	response T
	err      error
}

func (s *Stream[T]) newAttempt(plan reopen.Plan) *attempt[T] {
	a := &attempt[T]{owner: s, plan: plan, results: make(chan result[T], 1)}
	a.ctx, a.cancel = context.WithCancel(s.ctx)
	return a
}

// Close implements handover.Attempt.
func (a *attempt[T]) Close() { a.cancel() }

// Advise implements inflight.Mover.
func (a *attempt[T]) Advise(advice inflight.Advice) {
	if a.setAdvice(advice) {
		select {
		case a.owner.adviceChanged <- struct{}{}:
		default:
		}
	}
}

func (a *attempt[T]) setAdvice(advice inflight.Advice) (changed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if changed = advice != a.advice; changed {
		a.advice, a.adviceSince = advice, time.Now()
	}
	return changed
}

func (a *attempt[T]) latestAdvice() (_ inflight.Advice, since time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.advice, a.adviceSince
}

// mustMove reports whether the attempt's member is draining, ejected or removed. A suspicion does not move the stream.
func (a *attempt[T]) mustMove() bool {
	advice, _ := a.latestAdvice()
	return advice >= inflight.Leave
}

// isEstablished reports whether the member has served the stream: for the caller, or for longer than the probation.
func (a *attempt[T]) isEstablished() bool {
	return !a.firstResponse.IsZero() && (a.plan.IsOpening() || time.Since(a.firstResponse) >= a.owner.probation)
}

func (a *attempt[T]) placement() send.StreamConfig {
	return send.StreamConfig{Mover: a, Refusers: a.plan.Refusers, Events: a.owner.planner.Events}
}

// run is the goroutine of a replacement. It takes the step, opens the gRPC stream and receives the first response.
func (a *attempt[T]) run(step reopen.Step) {
	a.prepare(step)
	var err error
	if a.opened, err = a.owner.source.Reopen(a.plan.Context(a.ctx), a.placement()); err != nil {
		a.results <- result[T]{from: a, err: err}
		return
	}
	a.receive()
}

func (a *attempt[T]) prepare(step reopen.Step) {
	switch client := a.owner.planner.Client; step {
	case reopen.RetryLater:
		send.Sleep(a.ctx, failurePause)
	case reopen.LogIn:
		_ = client.LogIn(a.ctx) // After an error, the member refuses the old token again.
		a.plan.NoteLogin(time.Now())
		send.Sleep(a.ctx, failurePause)
	case reopen.AwaitLogin:
		pause, cancel := context.WithTimeout(a.ctx, refusalPause)
		defer cancel()
		a.plan = client.AwaitLogin(pause, a.plan)
	case reopen.GiveUp, reopen.TellClient:
		send.Sleep(a.ctx, refusalPause)
	}
}

// receive waits for one response or for the end of the gRPC stream, and puts the result into a.results.
func (a *attempt[T]) receive() {
	response, err := a.owner.source.Receive(a.opened)
	a.results <- result[T]{from: a, response: response, err: err}
}
