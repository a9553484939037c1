package rpc

import (
	"errors"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/membership"
)

// neverDone are refusals of etcd after which the write was not done and will not be.
var neverDone = []codes.Code{
	codes.InvalidArgument, codes.OutOfRange, codes.ResourceExhausted, codes.NotFound,
	codes.FailedPrecondition, codes.PermissionDenied, codes.Unauthenticated,
}

// OutcomeUnknown reports whether a write that has failed with err may have been applied, or may still be. The application
// and the log both ask it, so that they agree.
func OutcomeUnknown(err error) bool {
	if err == nil || membership.IsOutdatedToken(err) {
		return false
	}
	var refusal rpctypes.EtcdError
	if errors.As(err, &refusal) || errors.As(rpctypes.Error(err), &refusal) {
		return mayFollowApply(refusal)
	}
	return !WasDroppedByRaft(err) && !wasNeverSent(err)
}

// WasDroppedByRaft reports whether raft has refused to propose the write, as it does during a leadership transfer.
func WasDroppedByRaft(err error) bool {
	return status.Code(err) == codes.Unknown && strings.HasSuffix(err.Error(), "raft proposal dropped")
}

// UnsentError marks the error of a request of which gRPC has sent nothing. It keeps the text and the status of that error.
type UnsentError struct{ Err error }

func (e UnsentError) Error() string { return e.Err.Error() }

func (e UnsentError) Unwrap() error { return e.Err }

// GRPCStatus keeps package status from making a new message of the whole text.
func (e UnsentError) GRPCStatus() *status.Status { return status.Convert(e.Err) }

// wasNeverSent reports whether the write was too large to send, or there was no connection to send it on.
func wasNeverSent(err error) bool {
	return errors.As(err, new(UnsentError)) || errors.Is(err, clientv3.ErrNoAvailableEndpoints) || membership.Diagnose(err).NeverConnected
}

// mayFollowApply reports whether etcd can return an error for a write that it has applied, or will apply.
// NOSPACE has the code of a refusal, but etcd applies a Put, Txn or LeaseGrant that crosses the quota before it says so.
func mayFollowApply(err rpctypes.EtcdError) bool {
	return errors.Is(err, rpctypes.ErrNoSpace) || !slices.Contains(neverDone, err.Code())
}
