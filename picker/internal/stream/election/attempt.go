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

// The pause before a replacement is opened grows by failurePause with each one that has failed, up to maxFailurePause.
const failurePause, maxFailurePause = 100 * time.Millisecond, time.Second

// attempt is one of the gRPC streams behind an Observe stream. It has at most one goroutine, which waits for one response
// and which cancel ends.
type attempt struct {
	owner  *stream
	ctx    context.Context
	cancel context.CancelFunc

	// results has room for the result of that one goroutine. So the goroutine ends even if the caller has stopped reading.
	results chan result
	// firstResponse is when the attempt had its first response, or zero. Only RecvMsg uses it.
	firstResponse time.Time

	mu          sync.Mutex      // Guards the following fields.
	advice      inflight.Advice // The policy's latest advice about its member.
	adviceSince time.Time       // When that advice last changed.
}

// result is a response that an attempt has received, or the error with which it has ended.
type result struct {
	from     *attempt
	opened   grpc.ClientStream // The attempt's gRPC stream, on which to receive the next response.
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

// mustMove reports whether the attempt's member is draining, ejected or removed. A suspicion does not move an Observe
// stream.
func (a *attempt) mustMove() bool {
	advice, _ := a.latestAdvice()
	return advice >= inflight.Leave
}

func (a *attempt) open() (*send.Stream, error) {
	config := a.owner.config
	config.Mover = a
	return send.OpenStream(a.ctx, config)
}

// run is the goroutine of a replacement. It opens the gRPC stream, sends the caller's request and receives the first
// response.
//
// If etcd rejects the token of an Observe stream, it ends the stream without an error. So the client logs in after the first
// failure of a move, whatever its cause.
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

// receive waits for one response or for the end of the gRPC stream, and puts the result into a.results.
func (a *attempt) receive(opened grpc.ClientStream) {
	response := reflect.New(a.owner.responseType).Interface()
	err := opened.RecvMsg(response)
	a.results <- result{from: a, opened: opened, response: response, err: err}
}
