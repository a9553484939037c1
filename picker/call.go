package picker

import (
	"context"
	"errors"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/prober"
)

// kind is what may be done with a call whose member is lost.
type kind int

const (
	other     kind = iota // nothing
	read                  // repeated elsewhere
	write                 // goes to the leader, and is never sent twice
	keepalive             // a stream that clientv3 opens again
	watch                 // the same, but it needs no leader
	question              // of [Snapshot], for the policy itself
	kinds
)

const etcdPrefix = "/etcdserverpb."

func kindOf(method string) kind {
	switch strings.TrimPrefix(method, etcdPrefix) {
	case "KV/Range", "Lease/LeaseTimeToLive", "Lease/LeaseLeases", "Cluster/MemberList":
		return read
	case "Lease/LeaseKeepAlive":
		return keepalive
	case "Watch/Watch":
		return watch
	case "KV/RangeStream":
		return other // a part of the answer has been read
	}
	for _, service := range []string{"KV/", "Lease/", "Cluster/", "Auth/"} {
		if strings.HasPrefix(method, etcdPrefix+service) {
			return write
		}
	}
	return other
}

// call is one call in flight, and its context, in which the policy finds it.
type call struct {
	context.Context
	kind  kind
	local bool // a read that every member answers by itself
	end   context.CancelCauseFunc
	done  func(balancer.DoneInfo) // gRPC calls it when it is done with the call
	// The policy sets these as it gives the call to a member, whose lock guards them.
	begun         time.Time
	member        *member
	before, after *call            // in the member's list
	snapshot      *prober.Snapshot // the answer to a question
}

type callKey struct{}

// Value implements context.Context.
func (c *call) Value(key any) any {
	if key == (callKey{}) {
		return c
	}
	return c.Context.Value(key)
}

func newCall(ctx context.Context, k kind) *call {
	c := &call{kind: k}
	c.Context, c.end = context.WithCancelCause(ctx)
	c.done = func(balancer.DoneInfo) { c.member.ends(c) }
	return c
}

// Why the policy ends a call.
var (
	errSuspect    = errors.New("quorumwise: the member is suspect")
	errLeaderLost = errors.New("quorumwise: the leader that the call went to is lost")
)

// notProposed is what etcd says of a write that raft refused, as it does while the leadership is
// handed over. Such a write is in no log.
const (
	notProposed = "raft proposal dropped"
	handover    = 20 * time.Millisecond // until the next attempt
)

// Unary repeats a read whose member becomes suspect, once, for it may be what keeps members busy; and a write that
// raft refused.
func Unary(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if method == snapshotMethod {
		_ = invoke(ctx, method, req, reply, cc, opts...) // no member sees it
		return nil
	}
	k := kindOf(method)
	for {
		c := newCall(ctx, k)
		if r, ok := req.(*pb.RangeRequest); ok {
			c.local = r.Serializable
		}
		began := time.Now()
		err := invoke(c, method, req, reply, cc, opts...)
		if err == nil && k == read && !c.local && c.member != nil {
			c.member.took(time.Since(began))
		}
		ended := context.Cause(c) != nil
		err = c.outcome(ctx, err)
		switch {
		case err == nil || ctx.Err() != nil:
			return err
		case k == read && ended:
			repeated.Inc()
			k = other
		case k == write && rpctypes.ErrorDesc(err) == notProposed:
			select {
			case <-time.After(handover):
			case <-ctx.Done():
				return err
			}
		default:
			return err
		}
	}
}

//lint:ignore SA1019 nothing else tells a closed client from the end of a context
var errClientClosed = grpc.ErrClientConnClosing

// outcome ends the call and says how, to a caller that may still wait. clientv3 takes the end of a context that is not
// the caller's for that of an attempt, and sends even a write again: but etcd says so of writes too that raft has taken.
func (c *call) outcome(caller context.Context, err error) error {
	why := context.Cause(c) // if it was the policy that ended it
	c.end(nil)
	code := status.Code(err)
	switch {
	case err == nil || caller.Err() != nil || errors.Is(err, errClientClosed): // then nothing is sent again
		return err
	case c.kind == write && why != nil:
		return unanswered{why}
	case c.kind == write && (code == codes.DeadlineExceeded || code == codes.Canceled):
		return unanswered{err}
	case why != nil:
		return status.Error(codes.Unavailable, why.Error())
	}
	return err
}

// unanswered is a write that nobody will tell the outcome of. It is a timeout of etcd's for
// errors.Is, with a reason.
type unanswered struct{ why error }

func (u unanswered) Error() string { return rpctypes.ErrTimeout.Error() + ": " + u.why.Error() }

func (u unanswered) Is(target error) bool { return target == rpctypes.ErrTimeout }

func (u unanswered) GRPCStatus() *status.Status { return status.New(codes.Unavailable, u.Error()) }
