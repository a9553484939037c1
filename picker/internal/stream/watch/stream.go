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
	// The pause before a stream is opened grows as clientv3's does, while they follow each other within a second.
	minReopenPause, maxReopenPause = time.Millisecond, 100 * time.Millisecond
	// Responses are read ahead until there are so many, or their events have this size. After that, gRPC's
	// flow control takes over.
	maxUndelivered, maxUndeliveredBytes = 16, 256 << 10
)

// errResumeInClient makes clientv3 resume the watches itself, from the last events that it saw.
var errResumeInClient = status.Error(codes.Unavailable, "quorumwise: the watch stream must be reopened")

// client is what depends on who reads a stream: clientv3 in this process, or a client of the gateway.
// Its methods are called under the lock of the stream, unless they say otherwise.
type client interface {
	// beforeRequest may wait until the stream can take a request.
	beforeRequest()
	// beforeResponse may hold a response back from the session. It is called without the lock.
	beforeResponse(a *attempt, opened *send.Stream, r *pb.WatchResponse)
	// onRefusal passes a refusal to the session, and keeps it from the client while another stream may help.
	onRejection(a *attempt, r *pb.WatchResponse, of resume.Creation) (sameCluster bool)
	// onStaleToken is for a new stream that is not answered, probably because of its token.
	onStaleToken(a *attempt)
	// prepareReplacement returns the options for a replacement that is about to be opened.
	prepareReplacement() send.Options
	// receive waits for the next message. It is called without the lock.
	receive(message *pb.WatchResponse) error
}

// stream is what the client takes for one watch stream.
type stream struct {
	ctx     context.Context
	cancel  context.CancelFunc
	conn    grpc.ClientConnInterface // Calls on it pass clientv3's interceptors, which renew the token.
	reopen  send.Opener
	began   time.Time
	client  client
	running sync.WaitGroup // RecvMsg waits for it before it fails.

	mu       sync.Mutex // Guards the following, and the fields of all attempts.
	readable sync.Cond  // There is a response or an error.
	hasRoom  sync.Cond  // There is room for a message, or an attempt has been closed.
	session  *resume.Session
	err      error

	halfClosed bool

	handover.Pair[*attempt]
	latestOpen    *send.Stream // For the header and trailer.
	optionalMoves optionalMoves
	latestMove    handover.Move
	reopenBackoff backoff.BackOff
}

// newStream returns a stream that still needs its client, and then has to be started.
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
	// A receiver that waits for the client would not notice the end of the context.
	context.AfterFunc(s.ctx, func() { s.update(func() { s.fail(status.FromContextError(s.ctx.Err()).Err()) }) })
	return nil
}

// isBacklogged reports whether no further response is to be read ahead.
func (s *stream) isBacklogged() bool {
	return s.session.Undelivered() >= maxUndelivered || s.session.UndeliveredBytes() >= maxUndeliveredBytes
}

// isExhausted reports whether nothing can arrive any more. etcd would keep such a stream, but it has no limit on their number.
func (s *stream) isExhausted() bool { return s.halfClosed && !s.session.HasWatches() }

// update changes the state under the lock, and starts whatever follows from that.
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

// move carries out one decision, and reports whether there was one.
func (s *stream) takeAction() bool {
	if s.Replacement == nil && s.Current.advice == inflight.Stay && !s.Current.state.Stalled() {
		return false // This is the path of nearly every event.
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

func (s *stream) newest() *attempt { return cmp.Or(s.Replacement, s.Current) }

// openReplacement adds the new stream to the session before it drops an earlier replacement, so that
// no watch ends in between.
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
	s.Current.state.RequestProgress(next.began) // The reply may take the watches past a compaction.
	s.latestMove = s.latestMove.Next(next.began)
	if next.move = s.latestMove; next.move.IsFirstAttempt() {
		s.reopenBackoff.Reset()
	}
	pause := s.reopenBackoff.NextBackOff()
	config := send.StreamConfig{Open: s.reopen, Options: options, Replaces: s.Current.stream, Refusers: t.rejectedBy, Elsewhere: why == forStall}
	s.running.Go(func() { next.run(pause, config) })
}

// onEnd handles the end of a gRPC stream that we have not closed.
func (s *stream) onEnd(a *attempt, err error) {
	reopens := send.CanReopen(err) || a.move.AwaitsLeader(time.Now(), err)
	isForClient := err == errResumeInClient || rpc.IsNoLeader(err) && !reopens
	switch {
	case s.ctx.Err() != nil:
		s.fail(err)
	case a == s.Replacement && isForClient && s.Current.status().mustMove():
		s.fail(err)
	case a == s.Replacement && reopens && !s.Current.status().complete:
		s.openReplacement(forAdvice, tokenState{}) // It may be the only one that carries some watches.
	case a == s.Replacement:
		s.DropReplacement()
	case s.Replacement != nil && s.Replacement.stream != nil:
		s.Promote()
	case isForClient || !reopens:
		s.fail(err)
	default:
		a.stream = nil // It no longer counts at its member.
		if s.openReplacement(forAdvice, tokenState{}); s.err == nil {
			s.Promote()
		}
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

// fill makes the caller's message equal to a response. Nothing else refers to that, so a shallow copy is safe.
// proto.Merge would copy all values.
func fill(message, r *pb.WatchResponse) {
	reflect.ValueOf(message).Elem().Set(reflect.ValueOf(r).Elem())
}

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

// CloseSend implements grpc.ClientStream. The stream stays open for the session's own requests;
// etcd would keep sending events either way.
func (s *stream) CloseSend() error {
	s.update(func() { s.halfClosed = true })
	return nil
}
