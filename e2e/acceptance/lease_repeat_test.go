//go:build acceptance

package acceptance

import (
	"fmt"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// The holders unlock as DolphinScheduler does with jetcd: they revoke the lease once, without a deadline.
func TestLocksThatAreReleasedByRevocationAreFreeAfterALeaderPartition(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const holders = 8
		c := start(t, cluster.Config{})
		conn := rawDial(t, grpcGatewayStart(t, c).address, nil)
		leader, follower, leases := leaderOf(t, c), followersOf(t, c)[0], pb.NewLeaseClient(conn)
		var ids []int64
		for i := range holders {
			ids = append(ids, grantLease(t, conn))
			must(t, errorOf(lockCall.call(t.Context(), conn, fmt.Sprint("lock/", i), ids[i])))
		}
		injectFault(t, fault.Cut, c, leader)
		revocations, grants := make(failures, holders), make(failures, holders)
		var calls sync.WaitGroup
		for i, id := range ids {
			calls.Go(func() { _, revocations[i] = leases.LeaseRevoke(t.Context(), &pb.LeaseRevokeRequest{ID: id}) })
			calls.Go(func() { _, grants[i] = leases.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{TTL: 60}) })
		}
		calls.Wait()
		revocations.expectNone(t, "revocations")
		grants.expectNone(t, "grants")
		if taken := countKeys(t, follower.Client(), "lock/"); taken > 0 {
			t.Errorf("%d of %d locks stay taken", taken, holders)
		}
	})
}

// The leader applies the first attempt, and its response is lost. A rival then grants a lease with the same ID.
func TestRevocationOfAChosenLeaseIDIsNotRepeated(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		leader, rival := leaderOf(t, c), pb.NewLeaseClient(followersOf(t, c)[0].Client().ActiveConnection())
		leases := pb.NewLeaseClient(rawDial(t, grpcGatewayStart(t, c).address, nil))
		ctx, grant := harnessContext(t, setupTimeout), &pb.LeaseGrantRequest{ID: 7, TTL: 600}
		must(t, errorOf(leases.LeaseGrant(ctx, grant)))
		injectFault(t, fault.RepliesLost, c, leader)
		outcome := make(chan error, 1)
		go func() { outcome <- errorOf(leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: grant.ID})) }()
		time.Sleep(100 * time.Millisecond)
		must(t, errorOf(rival.LeaseGrant(ctx, grant)))
		if err := <-outcome; status.Code(err) != codes.Unavailable {
			t.Errorf("the revocation has ended with %v, want an unknown outcome", err)
		}
		if left, err := rival.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: grant.ID}); left.GetTTL() <= 0 {
			t.Errorf("the rival's lease is gone: %v, %v", left, err)
		}
	})
}
