package watch

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/picker/internal/resume"
	"github.com/quorumwise/quorumwise/picker/internal/route"
)

// attempt is one gRPC stream of a watchStream. Its goroutines end with its call.
type attempt struct {
	owner   *watchStream
	stream  *route.Stream
	ctx     context.Context // It ends with the call, but does not carry it into other calls.
	opened  time.Time
	running sync.WaitGroup

	requests  chan struct{} // The session has requests to send.
	evictions chan eviction // The policy wants the stream off its member.
	spreads   chan error    // The policy would prefer another member.

	answered  bool        // The member has created a watch. Only receive uses it.
	keepToken atomic.Bool // The next refusal for an expired token goes to the client.
}

func (s *watchStream) openAttempt() (*attempt, error) {
	a := &attempt{owner: s, requests: make(chan struct{}, 1), evictions: make(chan eviction, 1), spreads: make(chan error, 1)}
	stream, err := route.OpenStream(s.ctx, pb.Watch_Watch_FullMethodName, a, s.open)
	if err != nil {
		return nil, err
	}
	a.stream, a.opened = stream, time.Now()
	return a, nil
}

func (a *attempt) start() {
	ctx, cancel := context.WithCancel(a.owner.ctx)
	a.stream.AfterEnd(cancel)
	a.ctx = ctx
	a.running.Go(a.sendRequests)
	a.running.Go(a.serveMoves)
}

// stop ends the stream, and waits until nothing touches the session on its behalf.
func (a *attempt) stop() {
	a.stream.End(nil)
	a.running.Wait()
}

// sendRequests is the only sender on the stream, so flow control never blocks the receiver.
func (a *attempt) sendRequests() {
	tick := time.NewTimer(resume.MinInterval)
	defer tick.Stop()
	for {
		var requests []*pb.WatchRequest
		select {
		case <-a.ctx.Done():
			return
		case <-tick.C:
			a.owner.withSession(func(s *resume.Session) { tick.Reset(s.Tick(time.Now())) })
		case <-a.requests:
			a.owner.withSession(func(s *resume.Session) { requests = s.TakeRequests() })
		}
		for _, request := range requests {
			if a.stream.SendMsg(request) != nil {
				return // The stream has ended, and receive returns the cause.
			}
		}
	}
}

// receive waits for the next response for the client.
func (a *attempt) receive(r *pb.WatchResponse) error {
	for {
		if err := a.stream.RecvMsg(r); err != nil {
			return err
		}
		if r.GetCreated() {
			if withheld, err := a.checkToken(r); err != nil {
				return err
			} else if withheld {
				continue
			}
			a.startVersionCheck(r)
		}
		var verdict resume.Verdict
		a.owner.withSession(func(s *resume.Session) { verdict = s.OnResponse(r) })
		switch verdict {
		case resume.Deliver:
			return nil
		case resume.Abandon:
			return errResumeInClient
		}
	}
}

// offer sends a value unless the channel is full.
func offer[T any](to chan<- T, value T) {
	select {
	case to <- value:
	default:
	}
}

// sleep waits for d, and reports false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
