package watch

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"reflect"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v4"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/handover"
	"github.com/quorumwise/quorumwise/picker/internal/stream/resume"
)

const (
	// These bound the backoff before a replacement is opened. It grows with each attempt of one move, as clientv3's does.
	minReopenPause, maxReopenPause = time.Millisecond, 100 * time.Millisecond
	// Responses are read ahead of the client until maxUndelivered are queued, or until their events have
	// maxUndeliveredBytes. After that, gRPC's flow control holds the member back.
	maxUndelivered, maxUndeliveredBytes = 16, 256 << 10
)

// errResumeInClient ends a stream in a way that makes clientv3 open a new one, and resume each watch after its last event.
var errResumeInClient = status.Error(codes.Unavailable, "quorumwise: the watch stream must be reopened")

// client is the part of a stream's behavior that depends on who reads it: [clientv3] in this process, or a [gatewayClient].
// Its methods are called under the lock of the stream, unless their comments say otherwise.
type client interface {
	// beforeRequest is called before the session gets a request of the client. It may wait for room.
	beforeRequest()
	// beforeResponse is called, without the lock, before the session gets a response of the member. It may delay that.
	beforeResponse(a *attempt, opened *send.Stream, r *pb.WatchResponse)
	// onRejection passes the member's rejection of a create request to the session, and returns the result of
	// [resume.Stream.OnResponse]. It keeps the rejection from the client while an attempt with another token may succeed.
	onRejection(a *attempt, r *pb.WatchResponse, of resume.Creation) (sameCluster bool)
	// prepareReplacement returns the options for a replacement that is about to be opened.
	prepareReplacement() send.Options
	// receive waits for the next message for the client. It is called without the lock.
	receive(message *pb.WatchResponse) error
}

// stream is the grpc.ClientStream that the client gets. It stays the same while the attempts behind it change.
type stream struct {
	ctx     context.Context
	cancel  context.CancelFunc
	conn    grpc.ClientConnInterface // The channel, for our own reads. They pass clientv3's interceptors, which renew the token.
	reopen  send.Opener              // It opens the gRPC stream of a replacement.
	began   time.Time
	client  client
	running sync.WaitGroup // It counts the goroutines of the attempts. RecvMsg waits for them before it fails.

	mu       sync.Mutex      // Guards the following fields, and those of all attempts.
	readable sync.Cond       // It is signaled when the client has a response or an error to read.
	hasRoom  sync.Cond       // It is signaled when a queue has become shorter, or an attempt has been stopped.
	session  *resume.Session // The watches, and the responses that are queued for the client.
	err      error           // Why the stream has ended, or nil.

	halfClosed bool // The client has called CloseSend.

	handover.Pair[*attempt]
	latestOpen    *send.Stream // The gRPC stream that was opened last, which provides the header and the trailer.
	optionalMoves optionalMoves
	latestMove    handover.Move // That of the newest replacement.
	reopenBackoff backoff.BackOff
}

// newStream returns a stream that is not open yet. The caller has to set its client, and then call start.
func newStream(ctx context.Context, conn grpc.ClientConnInterface, reopen send.Opener) *stream {
	s := &stream{
		conn: conn, reopen: reopen, began: time.Now(), session: resume.NewSession(),
		reopenBackoff: backoff.NewExponentialBackOff(backoff.WithInitialInterval(minReopenPause), backoff.WithMaxInterval(maxReopenPause), backoff.WithMaxElapsedTime(0)),
	}
	s.ctx, s.cancel = context.WithCancel(ctx)
	s.readable.L, s.hasRoom.L = &s.mu, &s.mu
	return s
}

// start opens the first gRPC stream.
func (s *stream) start(config send.StreamConfig) error {
	first := s.newAttempt(forAdvice, tokenState{loggedIn: s.began})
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
// then ended. etcd would keep it open, but unlike etcd the gateway limits the number of streams.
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
		s.openReplacement(forAdvice, tokenState{})
	case openOptional:
		*s.optionalMoves.latest(current) = now
		if s.session.Resumable() && s.session.Replay() <= maxOptionalReplay {
			s.openReplacement(optionalPurpose(current), tokenState{})
		}
	case promote:
		s.Promote()
	case drop:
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

// openReplacement opens a new replacement with the given token, in place of any earlier one. The new one joins the session
// before the earlier one leaves it, because a watch ends as soon as it has failed on every attempt in the session.
func (s *stream) openReplacement(why purpose, t tokenState) {
	if !s.session.Resumable() {
		s.fail(errResumeInClient)
		return
	}
	next := s.newAttempt(why, t)
	next.revisionsLearnedSince = s.Current.revisionsLearnedSince
	s.DropReplacement()
	s.Replacement = next
	options := s.client.prepareReplacement()
	s.Current.state.RequestProgress(next.began) // A reply may advance the watches past a recent compaction.
	s.latestMove = s.latestMove.Next(next.began)
	if next.move = s.latestMove; next.move.IsFirstAttempt() {
		s.reopenBackoff.Reset()
	}
	pause := s.reopenBackoff.NextBackOff()
	config := send.StreamConfig{Open: s.reopen, Options: options, Replaces: s.Current.stream, Refusers: t.rejectedBy, Elsewhere: why == forStall}
	s.running.Go(func() { next.run(pause, config) })
}

// onEnd handles an attempt that has failed with err. Unless the client has to see that error, the stream continues on the
// other attempt, or on a new one.
//
// A new attempt is opened only after an error for which [send.CanReopen] or [handover.Move.AwaitsLeader] holds. If the
// member rejects its token, see [attempt.renewToken] for clientv3 and [gatewayClient.nextToken] for the gateway.
func (s *stream) onEnd(a *attempt, err error) {
	awaitsLeader := a.move.AwaitsLeader(time.Now(), err)
	if awaitsLeader {
		s.latestMove = a.move.Continue(time.Now())
	}
	reopens := send.CanReopen(err) || awaitsLeader
	isForClient := err == errResumeInClient || rpc.IsNoLeader(err) && !reopens
	switch {
	case s.ctx.Err() != nil:
		s.fail(err)
	case a == s.Replacement && isForClient && s.Current.status().needsReplacement():
		s.fail(err)
	case a == s.Replacement && reopens && !s.Current.status().complete:
		s.openReplacement(forAdvice, tokenState{}) // The current attempt does not carry all watches, so one is still needed.
	case a == s.Replacement:
		s.DropReplacement()
	case s.Replacement != nil && s.Replacement.stream != nil:
		s.Promote()
	case isForClient || !reopens:
		s.tryOtherMemberOrFail(a, err)
	default:
		a.stream = nil // The broken stream no longer counts when the policy places the next.
		if s.openReplacement(forAdvice, tokenState{}); s.err == nil {
			s.Promote()
		}
	}
}

// tryOtherMemberOrFail handles a final error of the current attempt. A new stream that is refused with "no leader" first
// tries each other member once. That is no move, so it does not wait for an election.
func (s *stream) tryOtherMemberOrFail(a *attempt, err error) {
	refusers, tryAnother := a.stream.RefusedWithoutLeader(err, a.token.rejectedBy)
	if isNew := a.move.IsZero() && !a.hasResponded; !isNew || !tryAnother {
		s.fail(err)
		return
	}
	a.stream = nil
	if s.openReplacement(forAdvice, tokenState{loggedIn: a.token.loggedIn, rejectedBy: refusers}); s.err == nil {
		s.Promote()
		s.Current.move = a.move
	}
}

// fail ends the stream. The client still gets the responses that it has not read.
func (s *stream) fail(err error) {
	s.err = err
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
