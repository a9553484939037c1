package watch

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"reflect"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v4"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/events"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/handover"
	"github.com/quorumwise/quorumwise/picker/internal/stream/reopen"
	"github.com/quorumwise/quorumwise/picker/internal/stream/resume"
)

const (
	// These bound the backoff before a replacement is opened. It grows with each attempt of one move, as clientv3's does.
	minReopenPause, maxReopenPause = time.Millisecond, 100 * time.Millisecond
	// Responses are read ahead of the client until maxUndelivered are queued, or until their events have
	// maxUndeliveredBytes. After that, gRPC's flow control holds the member back.
	maxUndelivered, maxUndeliveredBytes = 16, 256 << 10
)

// client is the part of a stream's behavior that depends on who reads it: [clientv3] in this process, or a [gatewayClient].
// Its methods are called under the lock of the stream, unless their comments say otherwise.
type client interface {
	// beforeRequest is called before the session gets a request of the client. It may wait for room.
	beforeRequest()
	// beforeResponse is called, without the lock, before the session gets a response of the member. It may delay that.
	beforeResponse(a *attempt, opened *send.Stream, r *pb.WatchResponse)
	// prepareReplacement is called when a replacement is about to be opened.
	prepareReplacement()
	// receive waits for the next message for the client. It is called without the lock.
	receive(message *pb.WatchResponse) error
}

// stream is the grpc.ClientStream that the client gets. It stays the same while the attempts behind it change.
type stream struct {
	ctx      context.Context
	cancel   context.CancelFunc
	conn     grpc.ClientConnInterface // The channel, for our own reads. They pass clientv3's interceptors, which renew the token.
	openNext send.Opener              // It opens the gRPC stream of a replacement.
	client   client
	running  sync.WaitGroup // It counts the goroutines of the attempts. RecvMsg waits for them before it fails.

	mu       sync.Mutex      // Guards the following fields, and those of all attempts.
	readable sync.Cond       // It is signaled when the client has a response or an error to read.
	hasRoom  sync.Cond       // It is signaled when a queue has become shorter, or an attempt has been stopped.
	session  *resume.Session // The watches, and the responses that are queued for the client.
	err      error           // Why the stream has ended, or nil.

	halfClosed   bool      // The client has called CloseSend.
	hasBroken    bool      // The established stream has broken, and no member has created a watch for it since.
	lastResponse time.Time // When a member last sent a response or a shared progress reply, or zero.

	handover.Pair[*attempt]
	latestOpen    *send.Stream // The gRPC stream that was opened last, which provides the header and the trailer.
	optionalMoves optionalMoves
	planner       reopen.Planner
	reopenBackoff backoff.BackOff
}

// newStream returns a stream that is not open yet. The caller has to set its client, and then call start.
func newStream(ctx context.Context, conn grpc.ClientConnInterface, openNext send.Opener, options send.Options) *stream {
	s := &stream{
		conn: conn, openNext: openNext, session: resume.NewSession(),
		planner:       reopen.Planner{Client: reopen.NewClient(ctx, reopen.Watch, conn, options)},
		reopenBackoff: backoff.NewExponentialBackOff(backoff.WithInitialInterval(minReopenPause), backoff.WithMaxInterval(maxReopenPause), backoff.WithMaxElapsedTime(0)),
	}
	s.ctx, s.cancel = context.WithCancel(ctx)
	s.readable.L, s.hasRoom.L = &s.mu, &s.mu
	return s
}

// start opens the first gRPC stream.
func (s *stream) start(config send.StreamConfig) error {
	first := s.newAttempt(forAdvice, reopen.First(time.Now()))
	s.Current = first
	opened, err := first.open(config)
	if err != nil {
		s.update(func() { s.fail(err) })
		return err
	}
	s.update(func() {
		s.latestOpen = opened
		s.running.Go(func() { first.serve(opened) })
	})
	// A goroutine in awaitRoom does not watch the context, so the end of the context has to fail the stream.
	context.AfterFunc(s.ctx, func() { s.update(func() { s.fail(status.FromContextError(s.ctx.Err()).Err()) }) })
	return nil
}

// isBacklogged reports whether so much is queued for the client that no further response is to be read ahead.
func (s *stream) isBacklogged() bool {
	return s.session.Undelivered() >= maxUndelivered || s.session.UndeliveredBytes() >= maxUndeliveredBytes
}

// isExhausted reports whether the stream is half-closed and has no watch left, so that nothing can arrive any more. It is
// then ended with io.EOF, which frees the stream at the member. The gateway keeps its client's side open, as etcd would.
func (s *stream) isExhausted() bool { return s.halfClosed && !s.session.HasWatches() }

// update calls change under the lock, unless the stream has ended. It then does whatever follows from the new state: it
// moves the stream, starts sending, and wakes the client. Every event goes through it.
func (s *stream) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		change()
	}
	for s.err == nil && s.takeAction() {
	}
	if s.err == nil {
		s.noteArrival()
		s.Current.startIO()
		s.Replacement.startIO()
	}
	if s.err != nil || s.session.Undelivered() > 0 || s.isExhausted() {
		s.readable.Signal()
	}
}

// takeAction asks the rules in move.go for the next action and carries it out. It reports false if there is none.
func (s *stream) takeAction() bool {
	if s.Replacement == nil && s.Current.advice == inflight.Stay && !s.Current.state.Stalled() {
		return false // Nearly every event takes this path, which avoids reading the clock.
	}
	now, current := time.Now(), s.Current.status()
	decision := planWithoutReplacement(now, current, s.optionalMoves)
	if s.Replacement != nil {
		decision = planWithReplacement(now, current, s.Replacement.status())
	}
	switch decision {
	case open:
		s.openReplacement(forAdvice, reopen.Plan{})
	case openOptional:
		*s.optionalMoves.latest(current) = now
		if s.session.Resumable() && s.session.Replay() <= maxOptionalReplay {
			s.openReplacement(optionalPurpose(current), reopen.Plan{})
		} else {
			s.planner.Events.Debug("a stream stays, because an optional move would replay too much", slog.Int64("revisions", s.session.Replay()))
		}
	case promote:
		s.planner.Events.Leave(s.Replacement.reason)
		s.Promote()
	case drop:
		s.planner.Events.Debug("a stream drops its replacement, which is not needed or has not caught up in time")
		s.DropReplacement()
	}
	return decision != wait
}

func optionalPurpose(current attemptStatus) purpose {
	if current.advice == inflight.Stay {
		return forStall
	}
	return forAdvice
}

// newest returns the replacement, or the current attempt if there is none.
func (s *stream) newest() *attempt { return cmp.Or(s.Replacement, s.Current) }

// openReplacement opens a new replacement with the given plan, in place of any earlier one. The new one joins the session
// before the earlier one leaves it, because a watch ends as soon as it has failed on every attempt in the session.
func (s *stream) openReplacement(why purpose, plan reopen.Plan) {
	if !s.session.Resumable() {
		s.fail(errNotResumable)
		return
	}
	next := s.newAttempt(why, s.planner.Begin(time.Now(), plan))
	next.revisionsLearnedSince, next.reason = s.Current.revisionsLearnedSince, s.moveReason(why)
	s.logReplacement(next)
	s.DropReplacement()
	s.Replacement = next
	s.client.prepareReplacement()
	s.Current.state.RequestProgress(next.began) // A reply may advance the watches past a recent compaction.
	if next.plan.BeginsMove() {
		s.reopenBackoff.Reset()
	}
	pause := s.reopenBackoff.NextBackOff()
	config := send.StreamConfig{
		Open: s.openNext, Options: s.planner.Options, ReportsOutage: !plan.IsOpening() && s.requiresLeader(),
		Replaces: s.Current.stream, Refusers: plan.Refusers, Elsewhere: why == forStall,
	}
	s.running.Go(func() { next.run(pause, config) })
}

// requiresLeader reports whether the client has asked for an error while the cluster has no leader.
func (s *stream) requiresLeader() bool { return rpc.LeaderModeOf(s.ctx) == rpc.RequireLeader }

// onEnd handles an attempt that has failed with err. Unless the client has to see that error, the stream continues on the
// other attempt, or on a new one.
func (s *stream) onEnd(a *attempt, err error) {
	step, plan := a.after(err, a.standing())
	if a == s.Current {
		s.planner.Events.Leave(events.BreakReason(err))
		s.hasBroken = s.hasBroken || !plan.IsOpening()
	}
	reopens := step.Retries()
	isForClient := resumesInClient(err) || rpc.IsNoLeader(err) && !reopens
	switch {
	case s.ctx.Err() != nil:
		s.fail(err)
	case a == s.Replacement && isForClient && s.Current.status().needsReplacement():
		s.fail(err)
	case a == s.Replacement && reopens && !s.Current.status().complete:
		s.openReplacement(forAdvice, plan) // The current attempt does not carry all watches, so one is still needed.
	case a == s.Replacement:
		s.DropReplacement()
	case s.Replacement != nil && s.Replacement.stream != nil:
		s.Promote()
	case isForClient || !reopens:
		s.fail(err)
	default:
		s.replaceCurrent(plan)
	}
}

// replaceCurrent closes the current attempt, and continues on a new one.
func (s *stream) replaceCurrent(plan reopen.Plan) {
	s.Current.stream = nil // It no longer counts when the policy places the next.
	if s.openReplacement(forAdvice, plan); s.err == nil {
		s.Promote()
	}
}

// fail ends the stream. The client still gets the responses that it has not read.
func (s *stream) fail(err error) {
	s.err = err
	s.planner.NoteEnd(err, s.session.Watches())
	s.cancel()
	s.Current.stop()
	if s.Replacement != nil {
		s.Replacement.stop()
	}
}

// SendMsg implements grpc.ClientStream. RecvMsg reports a failure to send.
func (s *stream) SendMsg(m any) error {
	request, ok := m.(*pb.WatchRequest)
	if !ok {
		return fmt.Errorf("quorumwise: cannot send a %T on a watch stream", m)
	}
	s.update(func() {
		if s.client.beforeRequest(); s.err == nil {
			s.session.OnRequest(time.Now(), request)
		}
	})
	return nil
}

// RecvMsg implements grpc.ClientStream.
func (s *stream) RecvMsg(m any) error {
	message, ok := m.(*pb.WatchResponse)
	if !ok {
		return fmt.Errorf("quorumwise: cannot receive a %T from a watch stream", m)
	}
	err := s.client.receive(message)
	if err != nil {
		s.running.Wait()
	}
	return err
}

// fill copies a response into the client's message. A shallow copy is safe because nothing else refers to the response,
// while proto.Merge would copy every key and value.
func fill(message, r *pb.WatchResponse) {
	reflect.ValueOf(message).Elem().Set(reflect.ValueOf(r).Elem())
}

// nextResponse waits for the session's next response for the client. After the last one, it returns the stream's error.
func (s *stream) nextResponse() (resume.Response, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		if r, ok := s.session.TakeResponse(); ok {
			if s.session.Undelivered() <= maxUndelivered/2 {
				s.hasRoom.Broadcast()
			}
			return r, nil
		}
		if s.err == nil && s.isExhausted() {
			s.fail(io.EOF)
		}
		if s.err != nil {
			return resume.Response{}, s.err
		}
		s.readable.Wait()
	}
}

func (s *stream) grpcStream() grpc.ClientStream {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.latestOpen
}

// Header implements grpc.ClientStream.
func (s *stream) Header() (metadata.MD, error) { return s.grpcStream().Header() }

// Trailer implements grpc.ClientStream.
func (s *stream) Trailer() metadata.MD { return s.grpcStream().Trailer() }

// Context implements grpc.ClientStream.
func (s *stream) Context() context.Context { return s.ctx }

// CloseSend implements grpc.ClientStream. The gRPC stream is not half-closed, because the session still sends requests of
// its own. etcd keeps sending events in either case.
func (s *stream) CloseSend() error {
	s.update(func() { s.halfClosed = true })
	return nil
}
