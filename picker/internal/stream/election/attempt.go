package election

import (
	"context"
	"reflect"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/send"
)

// The pause before a replacement grows with each one that has failed.
const failurePause, maxFailurePause = 100 * time.Millisecond, time.Second

// attempt is one gRPC stream of an Observe stream. Its owner ends its goroutine with cancel.
type attempt struct {
	owner  *stream
	ctx    context.Context
	cancel context.CancelFunc

	// results has room for the one receive that is under way. So no goroutine waits for a caller who has stopped reading.
	results       chan result
	firstResponse time.Time // When it had its first response. Only RecvMsg uses it.

	mu          sync.Mutex // Guards the following.
	advice      inflight.Advice
	adviceSince time.Time
}

// result is a response, or the end of an attempt.
type result struct {
	from     *attempt
	opened   grpc.ClientStream // The next response comes from it.
	response message
	err      error
}

func (s *stream) newAttempt() *attempt {
	a := &attempt{owner: s, results: make(chan result, 1)}
	a.ctx, a.cancel = context.WithCancel(s.ctx)
	return a
}

// Close implements handover.Attempt.
func (a *attempt) Close() { a.cancel() }

// Advise implements inflight.Mover.
func (a *attempt) Advise(advice inflight.Advice) {
	if a.setAdvice(advice) {
		select {
		case a.owner.adviceChanged <- struct{}{}:
		default:
		}
	}
}

func (a *attempt) setAdvice(advice inflight.Advice) (changed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if changed = advice != a.advice; changed {
		a.advice, a.adviceSince = advice, time.Now()
	}
	return changed
}

func (a *attempt) latestAdvice() (_ inflight.Advice, since time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.advice, a.adviceSince
}

func (a *attempt) mustMove() bool {
	advice, _ := a.latestAdvice()
	return advice >= inflight.Leave
}

func (a *attempt) open() (*send.Stream, error) {
	config := a.owner.config
	config.Mover = a
	return send.OpenStream(a.ctx, config)
}

// run opens a replacement, and receives its first response. etcd does not say that it has refused a token, so the first failure causes a login.
func (a *attempt) run(earlierFailures int) {
	if earlierFailures == 1 {
		a.owner.logIn(a.ctx)
	}
	send.Sleep(a.ctx, min(time.Duration(earlierFailures)*failurePause, maxFailurePause))
	select {
	case <-a.owner.hasRequest:
	case <-a.ctx.Done():
		return
	}
	opened, err := a.open()
	if err != nil {
		a.results <- result{from: a, err: err}
		return
	}
	_ = opened.SendMsg(a.owner.request) // RecvMsg reports a failure to send.
	_ = opened.CloseSend()
	a.receive(opened)
}

// receive waits for one response, or for the end of the stream.
func (a *attempt) receive(opened grpc.ClientStream) {
	response := reflect.New(a.owner.responseType).Interface()
	err := opened.RecvMsg(response)
	a.results <- result{from: a, opened: opened, response: response, err: err}
}
