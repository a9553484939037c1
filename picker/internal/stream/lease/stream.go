// Package lease keeps a keepalive stream alive across members.
//
// A renewal can go unanswered on a member that passes its checks: it is forwarded to the leader over
// HTTP, apart from raft, and is lost with that leader. Renewals may be repeated, so the unanswered
// ones are also sent on a second stream, and the stream that answers first stays.
package lease

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/handover"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

const (
	// minHedgeDelay is how long a renewal may go unanswered before it is repeated elsewhere. clientv3
	// renews after a third of the TTL. The delay doubles while replacements are just as slow.
	minHedgeDelay, maxHedgeDelay = 500 * time.Millisecond, 4 * time.Second
	// maxBacklog is how many renewals may be unanswered or unread before the sender has to wait.
	maxBacklog = 4096
)

// stream is what the caller takes for one keepalive stream.
type stream struct {
	ctx     context.Context
	open    send.Opener
	options send.Options

	mu      sync.Mutex // Guards the following, and the fields of all attempts.
	changed sync.Cond

	handover.Pair[*attempt]
	latestMove handover.Move
	hedge      *time.Timer
	hedgeDelay time.Duration
	rejectedBy inflight.Refusers // Since the last response.

	pending      []*pb.LeaseKeepAliveRequest // etcd answers them in order.
	firstPending int                         // How many came before those.
	responses    []*pb.LeaseKeepAliveResponse
	halfClosed   bool
	err          error
}

// Open opens a keepalive stream. Its goroutines end with ctx, or when RecvMsg fails.
// A broken stream is left to the caller unless the options say to retry, because clientv3 logs in before the next.
func Open(ctx context.Context, open send.Opener, options send.Options) (grpc.ClientStream, error) {
	s := &stream{ctx: ctx, open: open, options: options, hedgeDelay: minHedgeDelay}
	s.changed.L = &s.mu
	first := s.newAttempt()
	opened, err := first.open(send.StreamConfig{})
	if err != nil {
		first.cancel()
		return nil, err
	}
	s.update(func() {
		s.hedge = time.AfterFunc(maxHedgeDelay, func() { s.update(s.onHedgeTimer) })
		s.hedge.Stop()
		s.Current, first.stream = first, opened
	})
	go first.serve()
	return s, nil
}

// update changes the state under the lock, and then moves the stream if it has to.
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
	case next == nil:
		s.openReplacement()
	case next.stream != nil:
		s.promoteAndRestartTimer() // An isolated leader still answers renewals, without effect, so it must not win a race.
	}
}

func (s *stream) openReplacement() {
	s.DropReplacement()
	s.Replacement, s.latestMove = s.newAttempt(), s.latestMove.Next(time.Now())
	s.Replacement.move = s.latestMove
	go s.Replacement.run(s.Current.broken, send.StreamConfig{Replaces: s.Current.stream, Refusers: s.rejectedBy, Elsewhere: s.Current.advice < inflight.Leave})
}

func (s *stream) promoteAndRestartTimer() {
	s.Promote()
	s.restartHedgeTimer()
}

func (s *stream) restartHedgeTimer() {
	if s.hedge.Stop(); len(s.pending) > 0 && s.err == nil {
		s.hedge.Reset(s.hedgeDelay)
	}
}

func (s *stream) onHedgeTimer() {
	if len(s.pending) == 0 || s.err != nil {
		return
	}
	if s.Replacement != nil && s.Replacement.stream != nil {
		s.hedgeDelay = min(2*s.hedgeDelay, maxHedgeDelay)
	}
	s.openReplacement()
	s.restartHedgeTimer()
}

// onResponse ends a race. Both streams were sent the same renewals, so either answers the oldest.
func (s *stream) onResponse(from *attempt, r *pb.LeaseKeepAliveResponse) {
	if from == s.Replacement {
		s.promoteAndRestartTimer()
	} else if s.Current.advice < inflight.Leave {
		s.DropReplacement()
	}
	if len(s.pending) > 0 {
		s.pending, s.firstPending = s.pending[1:], s.firstPending+1
	}
	s.responses, s.hedgeDelay, s.rejectedBy = append(s.responses, r), minHedgeDelay, nil
	s.restartHedgeTimer()
}

func (s *stream) onEnd(a *attempt, err error) {
	awaitsLeader := a.move.AwaitsLeader(time.Now(), err)
	reopens, fault := send.CanReopen(err) || awaitsLeader, token.FaultOf(err.Error())
	if a.stream != nil && fault == token.Unknown {
		s.rejectedBy, reopens = a.stream.Refused(s.rejectedBy)
	}
	// A replacement would have the same token, while clientv3 logs in for each of its own.
	needsLogin := s.options.RetryUnavailable && fault != token.NotAtFault && !reopens
	switch next := s.Replacement; {
	case s.ctx.Err() != nil, needsLogin && a == s.Current:
		s.fail(err)
	case a == next && (reopens || !s.Current.broken):
		s.DropReplacement()
	case a != next && next != nil && next.stream != nil:
		s.promoteAndRestartTimer()
	case s.options.RetryUnavailable && reopens, awaitsLeader:
		s.DropReplacement()
		a.advice, a.broken = inflight.Ejected, true
	default:
		s.fail(err)
	}
}

func (s *stream) fail(err error) {
	s.err = err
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
		for s.err == nil && len(s.pending)+len(s.responses) >= maxBacklog {
			s.changed.Wait()
		}
		if s.err != nil || s.halfClosed {
			err = io.EOF
			return
		}
		if s.pending = append(s.pending, proto.CloneOf(request)); len(s.pending) == 1 {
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
	for len(s.responses) == 0 {
		if s.err != nil {
			return s.err
		}
		s.changed.Wait()
	}
	response.Reset()
	proto.Merge(response, s.responses[0])
	s.responses = s.responses[1:]
	s.changed.Broadcast()
	return nil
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
