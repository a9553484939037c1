package send

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/account"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// Inner is a call option for the requests that we make on behalf of another call. Only the result of that call is reported.
type Inner struct{ grpc.EmptyCallOption }

// String says how an attempt is repeated, for the debug log.
func (s nextStep) String() string {
	return [...]string{
		returnResult: "by clientv3", repeatAtOnce: "at once", repeatAfterPause: "after a pause",
		repeatAtNewestMember: "at the member with the newest revision", repeatAtOtherMember: "at another member",
	}[s]
}

// noteResult reports a call that has failed or taken long. c is its last attempt, and step what [decide] has made of that.
func (u *unaryCall) noteResult(ctx context.Context, c *inflight.Call, r result, step nextStep, took time.Duration) {
	if r.needsItsConn || lastOption[*Inner](u.opts) != nil {
		return
	}
	isRetriedAbove := !u.options.RetryUnavailable && step == returnResult && r.isHiddenByClientv3()
	if isRetriedAbove {
		account.Repetition(c, u.method, r.err, step.String(), c.Attempt == 0)
	}
	account.Call{
		Context: ctx, Kind: account.KindOf(r.Request), Method: u.method, Latest: c, Took: max(took, time.Nanosecond), Err: r.err,
		ForGateway: c.Caller != nil, IsRetriedAbove: isRetriedAbove,
	}.Note()
}

// isHiddenByClientv3 reports whether clientv3 makes the call again instead of returning this error to the application.
func (r result) isHiddenByClientv3() bool {
	if r.err == nil || r.callerGaveUp {
		return false
	}
	isLeaseCall := r.method == pb.Lease_LeaseGrant_FullMethodName || r.method == pb.Lease_LeaseRevoke_FullMethodName
	return r.err == inflight.ErrTokenRejected || rpc.IsTransient(r.err) && (r.Kind == rpc.Read || isLeaseCall)
}
