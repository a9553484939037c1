package rpc

import (
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// RequestTimeout is how long etcd, by default, works on a request that has no deadline.
const RequestTimeout = 7 * time.Second

// IsNoLeader reports whether a member has refused a call that requires a leader.
func IsNoLeader(err error) bool { return rpctypes.Error(err) == rpctypes.ErrNoLeader }

// IsNotPrimary reports whether a member has refused a renewal because it takes itself for the leader but cannot confirm that,
// as when its disk stalls. etcd means the client to try another member. The error is not in rpctypes, and has the code Unknown.
func IsNotPrimary(err error) bool { return rpctypes.ErrorDesc(err) == "not a primary lessor" }

// IsTransient reports whether another attempt may succeed. ErrNoLeader is left to the caller, who
// asked for it with clientv3.WithRequireLeader.
func IsTransient(err error) bool {
	return status.Code(err) == codes.Unavailable && !errors.Is(err, rpctypes.ErrGRPCNoLeader)
}

// EndsLikeAContext reports whether a call was cancelled or has run out of time, on either side.
func EndsLikeAContext(err error) bool {
	code := status.Code(err)
	return code == codes.DeadlineExceeded || code == codes.Canceled
}

// PassedQuorumRead reports whether the member has answered a [QuorumRead]. etcd checks permissions after the read
// index, and any other refusal is best reported for the write that follows.
func PassedQuorumRead(err error) bool {
	if err == nil {
		return true
	}
	return IsFromLearner(err) || status.Code(err) != codes.Unavailable && !EndsLikeAContext(err)
}

// IsFromLearner reports whether a learner has refused a call. It compares only the text, because the code is Unavailable in
// etcd 3.5, and FailedPrecondition later.
func IsFromLearner(err error) bool {
	return rpctypes.ErrorDesc(err) == rpctypes.ErrorDesc(rpctypes.ErrGRPCNotSupportedForLearner)
}
