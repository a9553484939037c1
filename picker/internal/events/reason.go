// Package events is for the picker, and describes what has happened to a call or stream, as an event for package
// incident. It only observes: no decision depends on it.
//
//	reason.go  the reasons, and which one an error has
//	call.go    the result of a unary call
//	stream.go  the life of a stream, through its moves
//	state.go   the refusals that are about the cluster, and not about the request
//
// An error's own text is never passed on, because an interceptor of the application may have put a key into it.
package events

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/leaselog"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/token"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// These are the reasons. They are labels of the metrics, so they must not change. docs/reference.md explains each.
const (
	// For moving a stream:
	Suspect        incident.Reason = "suspect"
	Ejected        incident.Reason = "ejected"
	Leave          incident.Reason = "leave"
	Rebalance      incident.Reason = "rebalance"
	Silent         incident.Reason = "silent"
	ConnectionLost incident.Reason = "connection_lost"
	Token          incident.Reason = "token"

	// For ending a call or stream:
	MemberLeft         incident.Reason = "member_left"
	LeaderLost         incident.Reason = "leader_lost"
	EndpointRemoved    incident.Reason = "endpoint_removed"
	ConnectionReplaced incident.Reason = "connection_replaced"
	NoMember           incident.Reason = "no_member"
	NoLeader           incident.Reason = "no_leader"
	Timeout            incident.Reason = "timeout"
	HeldToken          incident.Reason = "held_token"
	NotResent          incident.Reason = "not_resent"
	OtherHistory       incident.Reason = "other_history"
	RevisionUndone     incident.Reason = "revision_undone"
	NotResumable       incident.Reason = "not_resumable"
	Compacted          incident.Reason = "compacted"
	Refused            incident.Reason = "refused"
	GatewayStop        incident.Reason = "gateway_stop"

	// For a stream that cannot leave its member:
	FutureRevision incident.Reason = "future_revision"

	// For the failures that we have not caused:
	Deadline        incident.Reason = "deadline"
	Canceled        incident.Reason = "canceled"
	Unavailable     incident.Reason = "unavailable"
	NoSpace         incident.Reason = "no_space"
	Corrupt         incident.Reason = "corrupt"
	TooManyRequests incident.Reason = "too_many_requests"
)

func init() {
	incident.Declare(incident.Moved, incident.WatchStream, Suspect, Ejected, Leave, Rebalance, Silent, ConnectionLost, Token)
	incident.Declare(incident.Moved, incident.KeepAliveStream, Ejected, Leave, Rebalance, Silent, ConnectionLost, Token)
	for _, kind := range []incident.Kind{incident.Lock, incident.ObserveStream} {
		incident.Declare(incident.Moved, kind, Ejected, Leave, ConnectionLost, Token)
	}
	incident.Declare(incident.Ended, incident.Write, MemberLeft, LeaderLost, EndpointRemoved, ConnectionReplaced, NoLeader, Timeout, HeldToken, NotResent)
	incident.Declare(incident.Ended, incident.Read, HeldToken)
	incident.Declare(incident.Ended, incident.WatchStream, Token, Refused, OtherHistory, NotResumable, NoMember)
	incident.Declare(incident.Ended, incident.Watch, Token, Refused, Compacted, RevisionUndone)
	incident.Declare(incident.Ended, incident.KeepAliveStream, NoMember)
	incident.Declare(incident.Ended, incident.ObserveStream, NoMember, Refused)
	incident.Declare(incident.Ended, incident.OtherStream, MemberLeft)
	for _, kind := range []incident.Kind{incident.Read, incident.Write, incident.Lock} {
		incident.Declare(incident.Failed, kind, Deadline, Timeout, NoLeader, Unavailable, NoSpace, Corrupt, TooManyRequests)
	}
	incident.Declare(incident.Failed, incident.Lease, leaselog.Expired, leaselog.Overdue)
}

// Cause is an error with which quorumwise itself ends a call or stream.
type Cause interface {
	error
	// Explain returns the reason and, if the error deserves a line of its own in the log, the detail and the remedy.
	Explain() incident.Event
}

// Because returns a [Cause] with the given text.
func Because(reason incident.Reason, text string) error { return &plainCause{reason, text} }

type plainCause struct {
	reason incident.Reason
	text   string
}

func (c *plainCause) Error() string { return c.text }

// Explain implements [Cause].
func (c *plainCause) Explain() incident.Event { return incident.Event{Reason: c.reason} }

// StreamError is a [Cause] that tells the client of a stream to open another. Its gRPC code is Unavailable.
type StreamError struct {
	Message string // For the client.
	Event   incident.Event
}

func (e *StreamError) Error() string { return e.GRPCStatus().Err().Error() }

// GRPCStatus makes the error one of gRPC.
func (e *StreamError) GRPCStatus() *status.Status { return status.New(codes.Unavailable, e.Message) }

// Explain implements [Cause].
func (e *StreamError) Explain() incident.Event { return e.Event }

// TokenRemedy is for a client whose stream has ended because no member accepts its token.
const TokenRemedy = "the client has to log in and open the stream again; a longer --auth-token-ttl at etcd makes this rarer"

// explainHeldToken describes the end of a call whose token is from the future of its member.
var explainHeldToken = incident.Event{
	Reason: HeldToken, Detail: "a call was ended, because its token has a raft index that the member has not reached, as after a restore",
	Remedy: "the client has to log in again, as clientv3 does",
}

// endedByUs describes an error that stands for a decision of ours. attempt is the latest one, and may be nil.
func endedByUs(attempt *inflight.Call, err error) (e incident.Event, isOurs bool) {
	var why error
	if attempt != nil {
		why = context.Cause(attempt)
	}
	cause, isOurs := errors.AsType[Cause](err)
	if !isOurs {
		cause, isOurs = errors.AsType[Cause](why)
	}
	switch {
	case isOurs:
		e = cause.Explain()
	case why == inflight.ErrTokenRejected:
		e.Reason = HeldToken
	case errors.Is(err, inflight.ErrNoMember):
		e.Reason = NoMember
	default:
		return e, false
	}
	if e.Reason == HeldToken {
		e = explainHeldToken
	}
	e.Action = incident.Ended
	if e.Weight != incident.Routine {
		e.Weight = incident.Serious
	}
	return e, true
}

// reasonOf classifies an error of etcd or gRPC.
func reasonOf(err error) incident.Reason {
	switch code := status.Code(err); {
	case rpc.IsNoLeader(err):
		return NoLeader
	case isEtcdsTimeout(err):
		return Timeout
	case token.FaultOf(err.Error()) != token.NotAtFault:
		return Token
	case code == codes.DeadlineExceeded:
		return Deadline
	case code == codes.Canceled:
		return Canceled
	case code == codes.Unavailable, code == codes.Internal:
		return Unavailable
	}
	return Refused
}

func isEtcdsTimeout(err error) bool {
	switch rpctypes.Error(err) {
	case rpctypes.ErrTimeout, rpctypes.ErrTimeoutDueToLeaderFail, rpctypes.ErrTimeoutDueToConnectionLost, rpctypes.ErrTimeoutWaitAppliedIndex:
		return true
	}
	return false
}

// isClientClosed reports whether the application itself has ended the call, by closing its client.
func isClientClosed(err error) bool {
	//lint:ignore SA1019 nothing else tells a closed client from the end of a context
	return errors.Is(err, grpc.ErrClientConnClosing)
}

// describe returns a text for the debug log that has nothing of the application in it. attempt may be nil.
func describe(attempt *inflight.Call, err error) string {
	if attempt != nil {
		if cause, isOurs := errors.AsType[Cause](context.Cause(attempt)); isOurs {
			return cause.Error()
		}
	}
	if known, isEtcds := errors.AsType[rpctypes.EtcdError](rpctypes.Error(err)); isEtcds && known.Code() != codes.Unknown {
		return known.Error()
	}
	return string(reasonOf(err))
}
