package client

import (
	"errors"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// neverDone are refusals of etcd after which the write was not done and will not be.
var neverDone = []codes.Code{
	codes.InvalidArgument, codes.OutOfRange, codes.ResourceExhausted, codes.NotFound,
	codes.FailedPrecondition, codes.PermissionDenied, codes.Unauthenticated,
}

// OutcomeUnknown reports whether a write that failed with err may have happened, or may still
// happen. It is false only where it certainly did not and will not: etcd refused it, or it was never
// sent.
//
// A write of unknown outcome can still be done until the cluster has a new leader or, where it went
// through a follower, until that one is back: seconds or minutes later, over newer data. To read the
// key first does not help. Write what matters by a Txn that compares the key's mod revision, from
// the first attempt on: it can be repeated, and changes nothing if it comes late. See the example.
//
// clientv3 itself repeats Grant and Revoke: "lease already exists" or "not found" can tell of an
// earlier attempt of the same call.
func OutcomeUnknown(err error) bool {
	if err == nil {
		return false
	}
	var refusal rpctypes.EtcdError
	if errors.As(err, &refusal) || errors.As(rpctypes.Error(err), &refusal) {
		return mayFollowApply(refusal)
	}
	text := err.Error()
	if status.Code(err) == codes.Unknown && strings.HasSuffix(text, "raft proposal dropped") {
		return false
	}
	// Where no connection was made, nothing was sent.
	refused := strings.HasPrefix(strings.TrimPrefix(status.Convert(err).Message(), "last "), "connection error: ")
	return !errors.Is(err, clientv3.ErrNoAvailableEndpoints) && (status.Code(err) != codes.Unavailable || !refused ||
		!strings.Contains(text, "transport: Error while dialing") && !strings.Contains(text, "transport: authentication handshake failed"))
}

// mayFollowApply reports whether etcd can return an error for a write that it has applied, or will apply.
// NOSPACE has the code of a refusal, but etcd applies a Put, Txn or LeaseGrant that crosses the quota before it says so.
func mayFollowApply(err rpctypes.EtcdError) bool {
	return errors.Is(err, rpctypes.ErrNoSpace) || !slices.Contains(neverDone, err.Code())
}

// IsOutcomeUnknown is the former name of [OutcomeUnknown].
//
// Deprecated: Use [OutcomeUnknown].
func IsOutcomeUnknown(err error) bool { return OutcomeUnknown(err) }
