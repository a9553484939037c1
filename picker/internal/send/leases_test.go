package send

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
)

// isRepeated makes a call whose first attempt loses its member.
func isRepeated(t *testing.T, o Options, method string, request, reply message) bool {
	attempts := 0
	_ = Unary(t.Context(), method, request, reply, nil, func(ctx context.Context, _ string, _, _ message, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
		ctx.(*inflight.Call).Track(&inflight.Conn{}, inflight.Placement{Started: time.Now()})(balancer.DoneInfo{})
		if attempts++; attempts == 1 {
			return rpctypes.ErrGRPCTimeoutDueToLeaderFail
		}
		return nil
	}, o)
	return attempts > 1
}

func TestLeaseCallsAreRepeatedOnlyIfEtcdChoosesTheID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := Options{Caller: UnknownCaller{}, Leases: &GeneratedLeases{}}
		grant := func(requested, granted int64) bool {
			return isRepeated(t, o, pb.Lease_LeaseGrant_FullMethodName, &pb.LeaseGrantRequest{ID: requested}, &pb.LeaseGrantResponse{ID: granted})
		}
		revoke := func(id int64) bool {
			return isRepeated(t, o, pb.Lease_LeaseRevoke_FullMethodName, &pb.LeaseRevokeRequest{ID: id}, &pb.LeaseRevokeResponse{})
		}
		expect := func(call string, got, want bool) {
			if got != want {
				t.Errorf("%s is repeated: %t, want %t", call, got, want)
			}
		}
		expect("a grant without an ID", grant(0, 1), true)
		expect("its revocation", revoke(1), true)
		expect("a later revocation of that ID", revoke(1), false)

		o.Leases.noteSuccess(&pb.LeaseGrantRequest{ID: 2}, &pb.LeaseGrantResponse{ID: 2})
		expect("the revocation of a chosen ID", revoke(2), false)

		grant(0, 3)
		expect("a grant that reuses a generated ID", grant(3, 3), false)
		expect("its revocation", revoke(3), false)

		o = Options{}
		expect("a grant that clientv3 repeats", grant(0, 4), false)
	})
}

func TestOnlyTheOldestLeasesAreForgotten(t *testing.T) {
	var leases GeneratedLeases
	for id := range int64(2*leasesPerGeneration + 1) {
		leases.add(id)
	}
	if leases.has(leasesPerGeneration-1) || !leases.has(leasesPerGeneration) {
		t.Errorf("%d and %d leases are remembered", len(leases.older), len(leases.recent))
	}
}
