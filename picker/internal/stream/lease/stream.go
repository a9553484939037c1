// Package lease is for the picker, and keeps a lease keepalive stream at the leader, or else at another member that works.
// Package handover explains attempts and replacements.
//
// A renewal is safe to repeat, so a replacement is sent all pending ones too. A stream opens one for three reasons:
//
//   - The policy advises it to leave its member, or that member refuses it. The replacement takes over as soon as it is open.
//   - It *hedges*, because a renewal has had no response for 500 ms. A connection can be stuck while its member passes its
//     checks, and a renewal that a follower has forwarded is lost with the leader. The attempt that responds first stays.
//   - It *returns* to the leader, because it has a renewal to send and is at a follower. The current attempt goes on serving
//     until the leader has responded, so a leader that refuses the stream costs no renewal.
//
// backlog.go holds the renewals and merges their repetitions, silence.go measures how old a response can be, and returns.go
// decides when a stream returns.
package lease

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/events"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/leaselog"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/handover"
	"github.com/quorumwise/quorumwise/picker/internal/stream/reopen"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// minHedgeDelay is how long a renewal may wait for its response before it is repeated on a replacement. That is early
// enough for short leases, because clientv3 renews after a third of the TTL. The delay doubles, up to maxHedgeDelay,
// while the replacements get no response either.
const minHedgeDelay, maxHedgeDelay = 500 * time.Millisecond, 4 * time.Second

// stream is the grpc.ClientStream that the caller gets. It stays the same while the attempts behind it change.
type stream struct {
	ctx  context.Context
	open send.Opener
	// These are for the log.
	leases *leaselog.Monitor
	owner  leaselog.Owner

	mu      sync.Mutex // Guards the following fields, and those of all attempts.
	changed sync.Cond  // It is signaled after every change.

	// The current attempt is open, or else it is broken and its replacement is being opened.
	handover.Pair[*attempt]
	planner    reopen.Planner
	nextPlan   reopen.Plan   // That of the next replacement. It has the members that have refused the stream since the last response.
	hedge      *time.Timer   // It runs while renewals are pending, and opens a replacement when it fires.
	hedgeDelay time.Duration // The current duration of that timer.
	returns    returnPolicy

	backlog    backlog
	halfClosed bool  // The caller has called CloseSend.
	err        error // Why the stream has ended, or nil.
}

// Open opens a keepalive stream. Its goroutines end with ctx, or when RecvMsg fails. Only a login can outlast that failure.
func Open(ctx context.Context, open send.Opener, client reopen.Client) (grpc.ClientStream, error) {
	s := &stream{ctx: ctx, open: open, planner: reopen.Planner{Client: client}, hedgeDelay: minHedgeDelay}
	s.changed.L = &s.mu
	s.backlog = newBacklog(client.RepeatsRenewals())
	first := s.newAttempt(reopen.First(time.Now()))
	opened, err := first.open(send.StreamConfig{})
	if err != nil {
		first.cancel()
		client.NoteEnd(err, 0)
		return nil, err
	}
	s.leases = opened.Attempt().Leases()
	s.owner = client.Events.Owner()
	s.leases.OnUnblocked()
	s.update(func() {
		s.hedge = time.AfterFunc(maxHedgeDelay, func() { s.update(s.onHedgeTimer) })
		s.hedge.Stop()
		s.Current, first.stream = first, opened
	})
	go first.serve()
	return s, nil
}

// update calls change under the lock, and then acts on the policy's advice. It replaces a replacement whose own member has
// to be left. If the current member has to be left, it opens a replacement, and promotes that as soon as it is open.
// Otherwise it begins a return if one is due.
func (s *stream) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.changed.Broadcast()
	change()
	switch next := s.Replacement; {
	case s.Current == nil || s.err != nil:
	case next != nil && next.advice >= inflight.Leave:
		s.DropReplacement()
	case s.Current.advice < inflight.Leave:
		s.returnIfDue()
	case next == nil:
		s.openReplacement()
	case next.stream != nil:
		// The replacement does not have to respond first. A partitioned leader still responds to renewals, although they
		// have no effect, and would win that race.
		s.promoteAndRestartTimer()
	}
}

// isHedging reports whether there is a replacement that is no return.
func (s *stream) isHedging() bool { return s.Replacement != nil && !s.Replacement.isReturn }

// isReturning reports whether there is a return that can still succeed. Its member may have lost the leadership meanwhile.
func (s *stream) isReturning() bool {
	next := s.Replacement
	if next == nil || !next.isReturn || s.returns.hasTimedOut(time.Now()) {
		return false
	}
	if next.stream == nil {
		return true
	}
	_, isAtLeader := next.stream.RenewalLeader(false)
	return isAtLeader
}

// returnIfDue opens a replacement at the leader. It waits until the current attempt has responded, so that a stream with a
// single renewal does not move, and nor does one that the leader has just refused. It also waits for a renewal, because only a
// response shows that the leader accepts the stream. A hedge is more urgent, and is left alone.
func (s *stream) returnIfDue() {
	if !s.Current.hasResponded {
		return
	}
	term, isAtLeader := s.Current.stream.RenewalLeader(s.Current.isOverloaded)
	if isAtLeader {
		s.returns.servedInTerm = term
		return
	}
	if term == 0 || len(s.backlog.pending) == 0 || s.isHedging() {
		return
	}
	now, oldest := time.Now(), s.backlog.pending[0]
	lag := now.Sub(schedule.Later(oldest.requested, s.Current.promoted)) // The wait at an earlier member is not this one's.
	if !s.returns.isDue(now, term, lag) {
		return
	}
	s.returns.noteReturn(now, term)
	next := s.newAttempt(s.planner.Begin(now, reopen.Plan{}))
	next.isReturn = true
	next.firstToSend = oldest
	s.replaceBy(next, send.StreamConfig{OverloadsFollower: s.Current.isOverloaded})
}

// openReplacement opens a replacement for an attempt that has to leave or does not respond. For a hedge, the current member
// still counts as healthy, so the policy is asked to choose another.
func (s *stream) openReplacement() {
	next := s.newAttempt(s.planner.Begin(time.Now(), s.nextPlan))
	s.replaceBy(next, send.StreamConfig{Refusers: s.nextPlan.Refusers, Elsewhere: s.Current.advice < inflight.Leave})
}

// replaceBy starts a replacement in place of any earlier one.
func (s *stream) replaceBy(next *attempt, config send.StreamConfig) {
	s.DropReplacement()
	s.Replacement = next
	config.Replaces = s.Current.stream
	s.planner.Events.Debug("a stream opens a replacement", slog.String("reason", string(s.moveReason())), slog.Int("pending_renewals", len(s.backlog.pending)))
	go next.run(s.Current.needsPause, config)
}

func (s *stream) promoteAndRestartTimer() {
	reason := s.moveReason()
	s.planner.Events.Leave(reason)
	s.Promote()
	s.Current.promoted = time.Now()
	s.restartHedgeTimer()
	// The next response, which would prove the move, can be minutes away. After a refusal, a renewal is already pending.
	if s.standing() != reopen.Unanswered && reason != events.Token {
		s.planner.Events.Arrive(s.Current.stream.Attempt(), 0)
	}
}

// moveReason says why the current attempt is being replaced.
func (s *stream) moveReason() incident.Reason {
	switch a := s.Current; {
	case a.brokenBy != "":
		return a.brokenBy
	case a.advice >= inflight.Leave:
		return events.MoveReason(a.advice, "")
	case s.Replacement.isReturn:
		return events.Rebalance
	}
	return events.Silent
}

// breakReason says why an attempt that has failed with err is replaced.
func breakReason(err error) incident.Reason {
	if err == reopen.ErrDeposed || rpc.IsNotPrimary(err) {
		return events.Leave // Its member has lost the leadership.
	}
	return events.BreakReason(err)
}

// noteResponse reports that the attempt works, and whether the lease lives.
func (s *stream) noteResponse(lease, ttl int64) {
	s.planner.Events.Arrive(s.Current.stream.Attempt(), 0)
	s.leases.OnResponse(leaselog.ID(lease), ttl, s.owner)
}

// noteEnd reports the end of the stream, and what that means for its leases.
func (s *stream) noteEnd(err error) {
	s.planner.NoteEnd(err, 0)
	if s.planner.Events.WasCanceled() {
		for _, renewal := range s.backlog.pending {
			s.leases.OnCancel(leaselog.ID(renewal.request.GetID()))
		}
	} else if status.Code(err) == codes.Unavailable {
		s.leases.OnBlocked(time.Now())
	}
}

// restartHedgeTimer gives the oldest pending renewal a full hedgeDelay. It stops the timer if none is pending.
func (s *stream) restartHedgeTimer() {
	s.hedge.Stop()
	if len(s.backlog.pending) > 0 && s.err == nil {
		s.hedge.Reset(s.hedgeDelay)
	}
}

// onHedgeTimer opens a replacement because a renewal has had no response for hedgeDelay. That delay begins at
// minHedgeDelay, and doubles up to maxHedgeDelay if the previous replacement is open and has not responded either. The
// pending renewals are sent on the replacement too, and the attempt that responds first stays.
func (s *stream) onHedgeTimer() {
	if len(s.backlog.pending) == 0 || s.err != nil {
		return
	}
	if s.isHedging() && s.Replacement.stream != nil {
		s.hedgeDelay = min(2*s.hedgeDelay, maxHedgeDelay)
	}
	s.openReplacement()
	s.restartHedgeTimer()
}

// onResponse keeps the attempt that has delivered a response, and queues that for the caller unless the other attempt was
// faster. Both send the pending renewals in order, so a renewal that is still pending is the oldest one.
func (s *stream) onResponse(from *attempt, r *pb.LeaseKeepAliveResponse) {
	if from.sent.isEmpty() {
		return // No member responds without a request.
	}
	now := time.Now()
	answered, waited := from.sent.takeAnswered(now)
	from.hasResponded = true
	from.plan.NoteAccepted()
	from.isOverloaded = waited.threatens(time.Duration(r.GetTTL()) * time.Second)
	isFirst := answered.response == nil
	switch {
	case from == s.Current:
		if s.Current.advice < inflight.Leave && !s.isReturning() {
			s.DropReplacement()
		}
	case from.isReturn && !s.isReturning():
		s.DropReplacement()
		return
	case from.isReturn && !s.returns.succeeds(isFirst):
		return
	default:
		s.promoteAndRestartTimer()
	}
	if isFirst {
		s.backlog.answer(now, r, waited.silence)
		s.noteResponse(answered.request.GetID(), s.backlog.ttlOf(now, answered))
		// At a member that cannot keep up, more renewals would cost the other leases their turn.
		if !s.halfClosed && !waited.hasMetQueue {
			s.backlog.renewIfStale(now, answered)
		}
	}
	s.hedgeDelay = minHedgeDelay
	s.nextPlan = reopen.Plan{}
	s.restartHedgeTimer()
}

// onEnd handles an attempt that has failed with err. Unless the caller has to see that error, the stream continues on the
// other attempt, or on a new one.
func (s *stream) onEnd(a *attempt, err error) {
	if err == reopen.ErrDeposed {
		a.cancel() // Its gRPC stream is still open, and the replacement may need that room.
	}
	a.plan.Refusers = s.nextPlan.Refusers // The other attempt may have been refused meanwhile.
	step, plan := s.planner.After(time.Now(), a.plan, reopen.Failure{Err: err, Standing: s.standing(), Member: a.stream})
	s.planner.Events.OnFailure(a.stream.Attempt(), err, step.String())
	if a == s.Current {
		a.brokenBy = breakReason(err)
	}
	isStillOpening := step.Retries() && plan.IsOpening() // The plan remembers since when learners have refused it.
	if step == reopen.RetryNow || step == reopen.TellClient || isStillOpening {
		s.nextPlan = plan
	}
	isComplete := a == s.Current && err == io.EOF && len(s.backlog.pending) == 0
	switch next := s.Replacement; {
	case s.ctx.Err() != nil && err == reopen.ErrDeposed:
		s.fail(status.FromContextError(s.ctx.Err()).Err())
	case s.ctx.Err() != nil, isComplete:
		s.fail(err)
	case a == next && (step.Retries() || !s.Current.broken):
		s.DropReplacement()
	case step == reopen.TellClient: // The replacement has the same token, and the lease cannot wait.
		s.logInEarlyIfDistant()
		s.fail(err)
	case a != next && next != nil && next.stream != nil:
		s.promoteAndRestartTimer()
	case step.Retries():
		s.DropReplacement()
		a.advice, a.broken, a.needsPause = inflight.Ejected, true, step == reopen.RetryLater
	default:
		s.fail(err)
	}
}

// logInEarlyIfDistant uses the 500 ms for which the library's clientv3 pauses before it logs in for its next stream. A hedge
// shows that a round trip takes longer than that pause, so clientv3's own login will share this one, and etcd gets only one.
// The time saved makes up for the second that a distant client's TTL loses, see [backlog.ttlOf].
func (s *stream) logInEarlyIfDistant() {
	isKeepAliveLoop := !s.planner.Options.ForGateway() && s.backlog.merges()
	if isKeepAliveLoop && s.isHedging() {
		// clientv3 cancels the context when it has its next stream, or is closed. Its own login reports any error.
		go func() { _ = s.planner.LogIn(s.ctx) }()
	}
}

// standing is never [reopen.Allowed], because etcd checks the token for each renewal.
func (s *stream) standing() reopen.Standing {
	if s.backlog.answered == 0 {
		return reopen.Unanswered
	}
	return reopen.Answered
}

// fail ends the stream. The caller gets err after the responses that it has not read yet.
func (s *stream) fail(err error) {
	s.err = err
	s.noteEnd(err)
	s.hedge.Stop()
	s.Current.cancel()
	s.DropReplacement()
}

// SendMsg implements grpc.ClientStream. RecvMsg reports a failure to send.
func (s *stream) SendMsg(m any) (err error) {
	request, ok := m.(*pb.LeaseKeepAliveRequest)
	if !ok {
		return fmt.Errorf("quorumwise: cannot send a %T on a keepalive stream", m)
	}
	s.update(func() {
		if s.ctx.Err() == nil {
			s.leases.OnRenewal(leaselog.ID(request.GetID()), s.owner)
		}
		for s.err == nil && s.backlog.isFull() {
			s.changed.Wait()
		}
		if s.err != nil || s.halfClosed {
			err = io.EOF
			return
		}
		wasIdle := len(s.backlog.pending) == 0
		s.backlog.add(time.Now(), request)
		if wasIdle {
			s.restartHedgeTimer()
		}
	})
	return err
}

// RecvMsg implements grpc.ClientStream.
func (s *stream) RecvMsg(m any) error {
	response, ok := m.(*pb.LeaseKeepAliveResponse)
	if !ok {
		return fmt.Errorf("quorumwise: cannot receive a %T from a keepalive stream", m)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		if s.backlog.takeResponse(time.Now(), response) {
			s.changed.Broadcast()
			return nil
		}
		if s.err != nil {
			return s.err
		}
		s.changed.Wait()
	}
}

// CloseSend implements grpc.ClientStream.
func (s *stream) CloseSend() error {
	s.update(func() { s.halfClosed = true })
	return nil
}

func (s *stream) grpcStream() grpc.ClientStream {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Current.stream
}

// Header implements grpc.ClientStream.
func (s *stream) Header() (metadata.MD, error) { return s.grpcStream().Header() }

// Trailer implements grpc.ClientStream.
func (s *stream) Trailer() metadata.MD { return s.grpcStream().Trailer() }

// Context implements grpc.ClientStream.
func (s *stream) Context() context.Context { return s.ctx }
