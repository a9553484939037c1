package send

import (
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

func TestWhatFollowsAFailure(t *testing.T) {
	read, write := rpc.Request{Kind: rpc.Read}, rpc.Request{Kind: rpc.Write}
	local, atNewest := rpc.Request{Kind: rpc.Read, Serializable: true}, rpc.Request{Kind: rpc.Read, Serializable: true, AtNewest: true}
	unavailable, dropped := status.Error(codes.Unavailable, "refused"), status.Error(codes.Unknown, proposalDropped)
	for _, tt := range []struct {
		name                 string
		failure              failure
		forClientv3, retried nextStep // The second is with RetryUnavailable.
	}{
		{"a read that the policy has ended", failure{Request: read, err: unavailable, sent: true, ended: true}, repeatAtOnce, repeatAtOnce},
		{"a write that the policy has ended", failure{Request: write, err: unavailable, sent: true, ended: true}, returnError, returnError},
		{"a read that its caller has given up", failure{Request: read, err: unavailable, sent: true, ended: true, callerGaveUp: true}, returnError, returnError},
		{"a dropped proposal", failure{Request: write, err: dropped, sent: true}, repeatAfterPause, repeatAfterPause},
		{"a write that has met an unverified connection", failure{Request: write, err: inflight.ErrUnverified, sent: true}, repeatAfterPause, repeatAfterPause},
		{"a write at a member that failed", failure{Request: write, err: unavailable, sent: true}, returnError, returnError},
		{"a write that found no connection", failure{Request: write, err: unavailable}, returnError, repeatAfterPause},
		{"a write that has waited for a quorum in vain", failure{Request: write, err: rpctypes.ErrGRPCTimeout}, returnError, returnError},
		{"a write that requires a leader, and found none", failure{Request: write, err: rpctypes.ErrGRPCNoLeader}, returnError, returnError},
		{"a read at a member that failed", failure{Request: read, err: rpctypes.ErrGRPCTimeout, sent: true}, returnError, repeatAfterPause},
		{"the same after etcd's whole timeout", failure{Request: read, err: rpctypes.ErrGRPCTimeout, sent: true, timedOut: true}, returnError, returnError},
		{"a read that requires a leader", failure{Request: read, err: rpctypes.ErrGRPCNoLeader, sent: true}, returnError, returnError},
		{"a read at a member that lags", failure{Request: local, err: rpctypes.ErrGRPCFutureRev, sent: true}, repeatAtNewestMember, repeatAtNewestMember},
		{"the same at the newest member", failure{Request: atNewest, err: rpctypes.ErrGRPCFutureRev, sent: true}, returnError, returnError},
		{"an unknown token", failure{Request: write, err: rpctypes.ErrGRPCInvalidAuthToken, sent: true, refused: true}, repeatAtOtherMember, repeatAtOtherMember},
	} {
		if got := decide(tt.failure, Options{}); got != tt.forClientv3 {
			t.Errorf("%s: step %d follows, want %d", tt.name, got, tt.forClientv3)
		}
		if got := decide(tt.failure, Options{RetryUnavailable: true}); got != tt.retried {
			t.Errorf("%s, with RetryUnavailable: step %d follows, want %d", tt.name, got, tt.retried)
		}
	}
}
