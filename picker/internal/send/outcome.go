package send

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// ErrClientClosed ends the calls of a channel that has been closed.
//
//lint:ignore SA1019 nothing else tells a closed client from the end of a context
var ErrClientClosed = grpc.ErrClientConnClosing

// outcome releases a call that has failed, and returns the error that its caller should see. clientv3 resends any
// call, even a write, that ends as Canceled or DeadlineExceeded while the caller's context lives.
// etcd also uses those codes for writes that raft has accepted, so a write ends with them only
// if the context that we were given has ended. [resendGuard] covers that case.
func outcome(caller context.Context, c *inflight.Call, err error) error {
	defer c.End(nil)
	if caller.Err() != nil || errors.Is(err, ErrClientClosed) {
		return err
	}
	why := context.Cause(c) // It is set if the policy ended the call.
	switch {
	case why == inflight.ErrTokenRejected:
		return why
	case c.Mutates() && why != nil:
		return unanswered{why}
	case c.Mutates() && rpc.EndsLikeAContext(err):
		return unanswered{err}
	case why != nil:
		return status.Error(codes.Unavailable, why.Error())
	}
	return err
}

// unanswered is the error of a write with an unknown outcome. It matches etcd's ErrTimeout.
type unanswered struct{ why error }

func (u unanswered) Error() string { return rpctypes.ErrTimeout.Error() + ": " + u.why.Error() }

func (u unanswered) Is(target error) bool { return target == rpctypes.ErrTimeout }

func (u unanswered) GRPCStatus() *status.Status { return status.New(codes.Unavailable, u.Error()) }
