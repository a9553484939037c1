package watch

import (
	"context"
	"math/rand/v2"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/handover"
	"github.com/quorumwise/quorumwise/picker/internal/stream/resume"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

// attempt is one gRPC stream of a watch stream. Its goroutines end with its context.
type attempt struct {
	owner   *stream
	ctx     context.Context
	cancel  context.CancelFunc
	state   *resume.Stream
	began   time.Time
	purpose purpose
	move    handover.Move

	stream                *send.Stream // Nil until it is open.
	opened                time.Time
	revisionsLearnedSince time.Time // The watches' revisions were learned on streams that were opened then or later.
	ticker                *time.Timer
	advice                inflight.Advice
	adviceSince           time.Time
	token                 tokenState

	hasResponded     bool
	sending, reading bool // A goroutine sends its requests, or makes its key reads.
	stopped          bool
}

func (s *stream) newAttempt(why purpose, t tokenState) *attempt {
	a := &attempt{owner: s, state: s.session.Open(), began: time.Now(), purpose: why, token: t}
	a.ctx, a.cancel = context.WithCancel(s.ctx)
	if t.newer != nil {
		a.ctx = token.With(a.ctx, t.newer.value)
		a.state.RejectNewWatches(t.newer.rejection)
	}
	a.revisionsLearnedSince = a.began
	return a
}

// Advise implements inflight.Mover.
func (a *attempt) Advise(advice inflight.Advice) {
	a.update(func() {
		if advice != a.advice {
			a.advice, a.adviceSince = advice, time.Now()
		}
	})
}

func (a *attempt) status() attemptStatus {
	return attemptStatus{
		advice: a.advice, adviceSince: a.adviceSince, began: a.began, purpose: a.purpose, open: a.stream != nil,
		complete: a.stream != nil && a.state.Complete(), stalled: a.state.Stalled(),
		backlogged: a.owner.isBacklogged(), clientLogin: a.token.clientLogin,
	}
}

func (a *attempt) isInUse() bool { return !a.stopped }

// update makes a change, unless the attempt has been stopped.
func (a *attempt) update(change func()) {
	a.owner.update(func() {
		if a.isInUse() {
			change()
		}
	})
}

func (a *attempt) stop() {
	a.stopped = true
	a.cancel()
	if a.ticker != nil {
		a.ticker.Stop()
	}
	a.owner.hasRoom.Broadcast()
}

// Close implements handover.Attempt. It also removes the attempt from the session.
func (a *attempt) Close() {
	a.stop()
	a.state.Close()
}

func (a *attempt) open(config send.StreamConfig) (*send.Stream, error) {
	config.Method, config.Mover = pb.Watch_Watch_FullMethodName, a
	return send.OpenStream(a.ctx, config)
}

// run opens and serves a replacement.
func (a *attempt) run(pause time.Duration, config send.StreamConfig) {
	send.Sleep(a.ctx, pause)
	opened, err := a.open(config)
	if err != nil {
		a.update(func() { a.owner.onEnd(a, err) })
		return
	}
	a.serve(opened)
}

// serve passes responses to the session until the stream ends.
func (a *attempt) serve(opened *send.Stream) {
	a.update(func() {
		a.stream, a.opened, a.owner.latestOpen = opened, time.Now(), opened
		// Streams that were opened together tick apart, so that one can spare the others their requests.
		first := a.state.Tick(a.opened, 0)
		a.ticker = time.AfterFunc(first-rand.N(first/2), func() { a.update(a.tick) })
	})
	err := a.receive(opened)
	a.update(func() { a.owner.onEnd(a, err) })
}

func (a *attempt) receive(opened *send.Stream) error {
	for verified := false; ; {
		r := &pb.WatchResponse{}
		if err := opened.RecvMsg(r); err != nil {
			return err
		}
		if !verified && r.GetHeader().GetClusterId() != 0 { // grpc-proxy makes up headers without one.
			verified = a.verifyHistory(opened, r)
		}
		a.owner.client.beforeResponse(a, opened, r)
		continues, backlogged := a.deliver(opened, r)
		if !continues {
			return errResumeInClient
		}
		if backlogged {
			a.update(a.awaitRoom)
		}
	}
}

// awaitRoom leaves the next response to gRPC's flow control until the client has read enough.
func (a *attempt) awaitRoom() {
	for a.isInUse() && a.owner.isBacklogged() {
		a.owner.hasRoom.Wait()
	}
}

// deliver passes a response to the session.
func (a *attempt) deliver(opened *send.Stream, r *pb.WatchResponse) (continues, backlogged bool) {
	a.update(func() {
		a.hasResponded = true
		switch {
		case r.GetCreated() && r.GetCanceled():
			continues = a.owner.client.onRejection(a, r, a.state.NextCreation())
		case r.GetCreated() && !a.token.accepted:
			a.token.accepted, a.token.rejectedBy = true, nil
			a.startVersionCheck(opened, r.GetHeader().GetMemberId())
			fallthrough
		default:
			continues = a.state.OnResponse(r)
			if wait, retries := a.state.RetryInterval(r); retries {
				a.ticker.Reset(wait)
			}
		}
		backlogged = a.owner.isBacklogged()
	})
	return continues, backlogged
}

func (a *attempt) tick() {
	now := time.Now()
	a.ticker.Reset(a.state.Tick(now, a.stream.MemberRevision(now)))
	if a.state.Complete() {
		a.revisionsLearnedSince = a.opened
	}
	a.checkForStaleToken(now)
}

// startIO starts the goroutines that the session has work for. The receiver may be nil.
func (a *attempt) startIO() {
	if a == nil || a.stream == nil {
		return
	}
	opened := a.stream
	if !a.sending && a.state.HasRequests() {
		a.sending = true
		a.owner.running.Go(func() { a.sendRequests(opened) })
	}
	if !a.reading && a.state.HasKeyReads() {
		a.reading = true
		reads := a.state.TakeKeyReads()
		a.owner.running.Go(func() { a.readKeys(opened, reads) })
	}
}

// sendRequests is the only sender on the stream, so flow control never blocks the receiver.
func (a *attempt) sendRequests(opened *send.Stream) {
	for {
		var requests []*pb.WatchRequest
		a.update(func() {
			requests = a.state.TakeRequests()
			a.sending = len(requests) > 0
			a.owner.hasRoom.Broadcast()
		})
		if len(requests) == 0 {
			return
		}
		for _, request := range requests {
			if opened.SendMsg(request) != nil {
				return // The stream has ended, and receive returns the cause.
			}
		}
	}
}
