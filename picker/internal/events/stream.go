package events

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/leaselog"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// lastStream numbers the streams of the process, so that the debug lines of one can be picked out.
var lastStream atomic.Uint64

// Stream follows the stream that a caller sees, across the gRPC streams behind it. It is safe for concurrent use.
type Stream struct {
	ctx        context.Context
	kind       incident.Kind
	number     uint64
	forGateway bool
	began      time.Time
	latest     atomic.Pointer[inflight.Call] // The attempt that was opened last. It leads to the log.

	mu       sync.Mutex // Guards the following fields.
	serving  *inflight.Call
	leftFor  incident.Reason // Why serving has been left. It is empty until then.
	hasEnded bool
}

// NewStream begins to follow a stream that a caller opens with ctx.
func NewStream(ctx context.Context, kind incident.Kind, forGateway bool) *Stream {
	return &Stream{ctx: ctx, kind: kind, number: lastStream.Add(1), forGateway: forGateway, began: time.Now()}
}

// MoveReason returns why a stream leaves an attempt about which the policy has given this advice, or otherwise.
func MoveReason(advice inflight.Advice, otherwise incident.Reason) incident.Reason {
	return [...]incident.Reason{
		inflight.Stay: otherwise, inflight.Spread: Rebalance, inflight.Hedge: Suspect, inflight.Leave: Leave, inflight.Ejected: Ejected,
	}[advice]
}

// BreakReason returns why a stream leaves an attempt that has failed with err.
func BreakReason(err error) incident.Reason {
	if reason := reasonOf(err); reason == Token || reason == Refused {
		return Token // Old releases of etcd do not name the token, and a stream moves for no other refusal.
	}
	return ConnectionLost
}

// OnOpen takes in each attempt when gRPC has opened it, or has failed to.
func (s *Stream) OnOpen(attempt *inflight.Call, err error) {
	if attempt.Incidents() != nil || s.latest.Load() == nil {
		s.latest.Store(attempt)
	}
	if err == nil && s.LogsDebug() {
		client, _ := s.client()
		s.Debug("a gRPC stream is open", endpointAttr(attempt), slog.String("client", client))
	}
}

// OnFailure logs that an attempt has failed, and what follows.
func (s *Stream) OnFailure(attempt *inflight.Call, err error, next string) {
	if s.ctx.Err() == nil && s.LogsDebug() {
		s.Debug("a gRPC stream has failed or refused a request", endpointAttr(attempt), slog.String("reason", describe(attempt, err)), slog.String("next", next))
	}
}

// LogsDebug reports whether [Stream.Debug] has an effect.
func (s *Stream) LogsDebug() bool { return s.log().LogsDebug() }

// Debug logs a decision about the stream.
func (s *Stream) Debug(message string, attrs ...slog.Attr) {
	if log := s.log(); log.LogsDebug() {
		log.Debug(message, append([]slog.Attr{s.numberAttr(), slog.String("kind", string(s.kind))}, attrs...)...)
	}
}

// Leave takes in that the current attempt is given up. The first reason since [Stream.Arrive] counts, because several
// attempts can fail before one works.
func (s *Stream) Leave(reason incident.Reason) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leftFor == "" {
		s.leftFor = reason
	}
}

// Arrive takes in that the current attempt works. That is a move if another one has worked before.
func (s *Stream) Arrive(attempt *inflight.Call, watches int) {
	s.mu.Lock()
	previous, reason := s.serving, s.leftFor
	s.serving, s.leftFor = attempt, ""
	s.mu.Unlock()
	if previous == nil || previous == attempt {
		return
	}
	e := incident.Event{Action: incident.Moved, Reason: reason, Watches: watches}
	if reason == Rebalance {
		e.Weight = incident.Routine
	}
	s.Note(e, slog.String("from", previous.Endpoint()), slog.String("to", attempt.Endpoint()))
}

// HasServed reports whether any attempt has worked.
func (s *Stream) HasServed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.serving != nil
}

// WasCanceled reports whether the caller has ended the stream before any deadline.
func (s *Stream) WasCanceled() bool { return s.ctx.Err() != nil && !isAtDeadline(s.ctx) }

// Owner identifies the caller for the monitor of leases.
func (s *Stream) Owner() (owner leaselog.Owner) {
	owner.Address, owner.UserAgent = s.client()
	return owner
}

// EndForClientv3 takes in the end of a stream that clientv3 opens again by itself. The application sees no error then, so a
// lost connection counts as a move.
func (s *Stream) EndForClientv3(err error) {
	if !s.markEnded() || s.noteDeadline(err) {
		return
	}
	s.Debug("a stream has ended, and clientv3 can open another", slog.String("reason", describe(s.latest.Load(), err)))
	if s.HasServed() && s.ctx.Err() == nil && reasonOf(err) == Unavailable {
		s.Note(incident.Event{Action: incident.Moved, Reason: ConnectionLost})
	}
}

// End takes in the error with which the caller's stream ends. Only the first call counts.
func (s *Stream) End(err error, watches int) {
	if !s.markEnded() || s.noteDeadline(err) {
		return
	}
	if s.ctx.Err() != nil || err == io.EOF || isClientClosed(err) {
		s.Debug("a stream is closed")
		return
	}
	e, isOurs := endedByUs(s.latest.Load(), err)
	if !isOurs {
		e = streamFailure(reasonOf(err))
	}
	e.Watches = watches
	s.Note(e)
}

// noteDeadline reports a stream that stands for one call, such as KeepAliveOnce or Snapshot, and has reached its deadline. A
// deadline is the ordinary end of a watch.
func (s *Stream) noteDeadline(err error) (hasTimedOut bool) {
	isOneCall := s.kind == incident.KeepAliveStream || s.kind == incident.OtherStream
	if !isOneCall || err == io.EOF || !isAtDeadline(s.ctx) {
		return false
	}
	e := incident.Event{Action: incident.Failed, Reason: Deadline, Took: min(time.Since(s.began), rpc.RequestTimeout)}
	if s.kind == incident.KeepAliveStream && !s.HasServed() && e.Took >= minTimeout {
		e.Weight = incident.Serious
	}
	s.Note(e)
	return true
}

// streamFailure describes an error of a member. A refusal is ordinary, unless it coincides with a failover.
func streamFailure(reason incident.Reason) incident.Event {
	e := incident.Event{Action: incident.Failed, Reason: reason}
	switch reason {
	case NoLeader, Timeout, Unavailable:
		e.Weight = incident.Serious
	case Token:
		e.Detail, e.Remedy = "a stream has ended, because no member accepts its token", TokenRemedy
	}
	return e
}

func (s *Stream) markEnded() (isFirst bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isFirst, s.hasEnded = !s.hasEnded, true
	return isFirst
}

// Note reports an event about the stream, or about one of its watches if the event has that kind.
func (s *Stream) Note(e incident.Event, attrs ...slog.Attr) {
	if e.Kind == "" {
		e.Kind = s.kind
	}
	e.Client, e.UserAgent = s.client()
	s.log().Note(e, append([]slog.Attr{s.numberAttr()}, attrs...)...)
}

func (s *Stream) client() (address, userAgent string) {
	if !s.forGateway {
		return "", "" // The context may be that of a handler in the application, whose client is not etcd's.
	}
	return clientOf(s.ctx)
}

func (s *Stream) numberAttr() slog.Attr { return slog.Uint64("stream", s.number) }

func (s *Stream) log() *incident.Log { return s.latest.Load().Incidents() }
