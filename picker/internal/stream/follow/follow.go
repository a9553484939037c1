// Package follow is for the picker's elections and locks, and moves a stream that has one request and needs no history,
// so that a new gRPC stream can continue any other. Those are Observe streams, and the watches of waiting locks.
// Package handover explains attempts and replacements, and package reopen decides what follows a failure.
package follow

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/events"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/handover"
	"github.com/quorumwise/quorumwise/picker/internal/stream/reopen"
	"github.com/quorumwise/quorumwise/picker/internal/token"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// ErrDone is the error with which a [Source] ends the whole stream, and not only one attempt.
var ErrDone = errors.New("the stream is no longer needed")

// Source does the I/O of the attempts, whose goroutines call it concurrently. T is the type of a response.
type Source[T any] interface {
	// Open opens the first gRPC stream. It adds the method and the opener to the placement.
	Open(ctx context.Context, placement send.StreamConfig) (*send.Stream, error)
	// Reopen opens a later one, and sends the request on it.
	Reopen(ctx context.Context, placement send.StreamConfig) (*send.Stream, error)
	// Receive waits for a response. The first one must show that the member has accepted the request.
	Receive(*send.Stream) (T, error)
}

// Response is a response from either attempt.
type Response[T any] struct {
	Message T
	// IsFresh is true for the first response of the newest attempt, which shows the present state.
	IsFresh bool
	// IsBorrowed is true if the attempt has another token than the caller's, see [reopen.Plan.IsBorrowed].
	IsBorrowed bool
	from       *attempt[T]
}

// Stream stays the same while the attempts behind it change. It is not safe for concurrent use. It has no goroutine of its
// own, and so moves only while the caller waits in [Stream.Next].
type Stream[T any] struct {
	ctx           context.Context
	cancel        context.CancelFunc
	source        Source[T]
	probation     time.Duration
	running       sync.WaitGroup // It counts the goroutines of the attempts.
	adviceChanged chan struct{}  // A value in it means that the advice for one of the attempts has changed.

	planner  reopen.Planner
	standing reopen.Standing
	attempts handover.Pair[*attempt[T]]
	newest   *attempt[T] // The latest attempt, also after it has been promoted. It is nil before the first call of Next.
	// tokenError is the latest refusal since the last response that has named the token. It explains those without a reason.
	tokenError error
	err        error // Why the stream has ended, or nil.
}

// Open opens a stream, whose goroutines end with ctx, with [Stream.Close] or when [Stream.Next] fails. The probation is how
// long a replacement must stay open after its first response before it is promoted.
func Open[T any](ctx context.Context, client reopen.Client, source Source[T], probation time.Duration) (_ *Stream[T], err error) {
	s := &Stream[T]{source: source, probation: probation, planner: reopen.Planner{Client: client}, adviceChanged: make(chan struct{}, 1)}
	s.ctx, s.cancel = context.WithCancel(ctx)
	first := s.newAttempt(reopen.First(time.Now()))
	if first.opened, err = source.Open(first.ctx, first.placement()); err != nil {
		s.cancel()
		client.NoteEnd(err, 0)
		return nil, err
	}
	s.attempts.Current = first
	return s, nil
}

// Context returns a context that ends with the stream.
func (s *Stream[T]) Context() context.Context { return s.ctx }

// Next waits for a response. If the members end a stream without an error, it returns io.EOF where the caller's own
// connection would have done so, and [reopen.ErrUnexplained] in a move.
func (s *Stream[T]) Next() (Response[T], error) {
	if s.newest == nil {
		s.newest = s.attempts.Current
		s.running.Go(s.newest.receive)
	}
	for s.err == nil {
		switch r, arrived := s.awaitResult(); {
		case !arrived:
		case r.err != nil:
			s.onEnd(r.from, r.err)
		default:
			return s.take(r), nil
		}
	}
	s.planner.NoteEnd(s.explainEnd(), 0)
	s.Close()
	return Response[T]{}, s.err
}

// Close ends the stream, and waits for its goroutines.
func (s *Stream[T]) Close() {
	s.cancel()
	s.running.Wait()
}

// errRefused stands for [reopen.ErrUnexplained] in the log.
var errRefused = &events.StreamError{Event: incident.Event{
	Reason: events.Refused, Remedy: events.TokenRemedy,
	Detail: "an Observe stream was ended, because it had to move and the next member has ended it, as for an expired token",
}}

func (s *Stream[T]) explainEnd() error {
	if s.err == reopen.ErrUnexplained {
		return errRefused
	}
	return s.err
}

// promote continues on the replacement. why is the reason for the move, unless the policy has advised it.
func (s *Stream[T]) promote(why incident.Reason) {
	if advice, _ := s.attempts.Current.latestAdvice(); advice >= inflight.Leave {
		why = events.MoveReason(advice, why)
	}
	s.planner.Events.Leave(why)
	s.attempts.Promote()
	if a := s.attempts.Current; !a.firstResponse.IsZero() {
		s.planner.Events.Arrive(a.opened.Attempt(), 0)
	}
}

// RestartSilentReplacement drops a replacement that has had no response, so that no response which it has in flight is
// taken for a fresh one.
func (s *Stream[T]) RestartSilentReplacement() {
	if next := s.attempts.Replacement; next != nil && next.firstResponse.IsZero() {
		s.attempts.DropReplacement()
	}
}

// RequireOwnToken is for a borrowed response that goes beyond what etcd has allowed the caller. It ends that attempt, and
// offers the caller's own token to the members again.
func (s *Stream[T]) RequireOwnToken(r Response[T]) {
	s.standing = reopen.Answered
	s.replace(r.from, reopen.RetryNow, reopen.Plan{})
}

// awaitResult waits for the next result of either attempt. It returns false if the advice changes, the replacement is
// promoted or the context ends first.
func (s *Stream[T]) awaitResult() (_ result[T], arrived bool) {
	takeover := s.followAdvice()
	var fromReplacement <-chan result[T]
	if next := s.attempts.Replacement; next != nil {
		fromReplacement = next.results
	}
	select {
	case r := <-s.attempts.Current.results:
		return r, true
	case r := <-fromReplacement:
		return r, true
	case <-takeover:
		s.promote(events.Leave)
	case <-s.adviceChanged:
	case <-s.ctx.Done():
		s.err = status.FromContextError(s.ctx.Err()).Err()
	}
	return result[T]{}, false
}

// followAdvice keeps one replacement open for as long as the current attempt has to move. It returns a timer for the
// promotion of that replacement, or nil.
//
// A replacement is promoted after its first response and the probation. It may never get one, because the members refuse
// its token, or because an election has no leader. So after [reopen.Client.StayForToken], it is
// promoted without one, and its next refusal ends the stream.
func (s *Stream[T]) followAdvice() <-chan time.Time {
	advice, since := s.attempts.Current.latestAdvice()
	if advice < inflight.Leave {
		s.attempts.DropReplacement()
		return nil
	}
	if next := s.attempts.Replacement; next == nil || next.mustMove() {
		s.planner.Events.Debug("a stream opens a replacement", slog.String("reason", string(events.MoveReason(advice, ""))))
		s.openReplacement(reopen.RetryNow, reopen.Plan{})
	}
	switch answered := s.attempts.Replacement.firstResponse; {
	case !answered.IsZero():
		return time.After(time.Until(answered.Add(s.probation)))
	case advice >= s.planner.StayBeginsAt():
		return time.After(time.Until(since.Add(s.planner.StayForToken())))
	}
	return nil
}

// take describes a response, and lets its attempt wait for the next.
func (s *Stream[T]) take(r result[T]) Response[T] {
	a := r.from
	s.tokenError = nil
	response := Response[T]{Message: r.response, IsBorrowed: a.plan.IsBorrowed(), from: a}
	if a.firstResponse.IsZero() {
		a.firstResponse, response.IsFresh = time.Now(), a == s.newest
		if a == s.attempts.Current {
			s.planner.Events.Arrive(a.opened.Attempt(), 0)
		}
	}
	if !response.IsBorrowed {
		s.standing = reopen.Allowed
	}
	s.running.Go(a.receive)
	return response
}

// onEnd handles an attempt that has ended with err.
func (s *Stream[T]) onEnd(a *attempt[T], err error) {
	switch {
	case err == ErrDone, s.ctx.Err() != nil:
		s.err = err
	case a == s.attempts.Current && s.attempts.Replacement != nil:
		s.promote(events.BreakReason(err))
	case err != io.EOF:
		s.continueAfter(a, err)
	case a.isEstablished():
		s.err = reopen.ErrUnexplained // etcd itself has ended it, as it does at the next leader if the token has expired.
	default:
		s.continueAfter(a, reopen.ErrUnexplained)
	}
	if token.FaultOf(err.Error()) != token.NotAtFault {
		s.tokenError = err
	}
	if s.err == reopen.ErrUnexplained {
		s.err = s.explainRefusal(a)
	}
}

// explainRefusal returns the caller's error for a stream that the members have ended without giving a reason.
func (s *Stream[T]) explainRefusal(last *attempt[T]) error {
	if s.tokenError != nil {
		return s.tokenError
	}
	if last.plan.IsOpening() {
		return io.EOF // That is what the caller's own connection would have returned.
	}
	return reopen.ErrUnexplained
}

// continueAfter carries out what package reopen decides about a failure. While the current attempt is open, only "no
// leader" ends the stream: the caller has asked for that error.
func (s *Stream[T]) continueAfter(a *attempt[T], err error) {
	step, plan := s.planner.After(time.Now(), a.plan, reopen.Failure{Err: err, Standing: s.standing, Member: a.opened})
	s.planner.Events.OnFailure(a.opened.Attempt(), err, step.String())
	if a == s.attempts.Current {
		s.planner.Events.Leave(events.BreakReason(err))
	}
	switch {
	case step.Retries(), step == reopen.LogIn:
		s.replace(a, step, plan)
	case a == s.attempts.Current, rpc.IsNoLeader(err):
		s.err = err
	default:
		// No member takes the replacement now, but the stream still has to move. So all are asked again after refusalPause.
		s.replace(a, step, a.plan.Again())
	}
}

// replace opens an attempt in the place of another, whether that is the current one or its replacement.
func (s *Stream[T]) replace(a *attempt[T], step reopen.Step, plan reopen.Plan) {
	s.openReplacement(step, plan)
	if a == s.attempts.Current {
		s.promote(events.Token)
	}
}

// openReplacement opens a new replacement in place of any earlier one.
func (s *Stream[T]) openReplacement(step reopen.Step, plan reopen.Plan) {
	s.attempts.DropReplacement()
	next := s.newAttempt(s.planner.Begin(time.Now(), plan))
	s.attempts.Replacement, s.newest = next, next
	s.running.Go(func() { next.run(step) })
}
