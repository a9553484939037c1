package bench

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
)

const (
	// featureTTL, in seconds, outlasts every turn. The leases of a turn are revoked after it.
	featureTTL = 600
	// renewalBatch is the number of leases that a client renews at once.
	renewalBatch = 200
)

func grantsAndRevocations(_ context.Context, s turnSetting) (caller, error) {
	return func(ctx context.Context) error {
		lease, err := s.cli.Grant(ctx, featureTTL)
		if err != nil {
			return err
		}
		_, err = s.cli.Revoke(ctx, lease.ID)
		return err
	}, nil
}

// grantLeases goes directly to the members.
func (s turnSetting) grantLeases(ctx context.Context, count int) ([]clientv3.LeaseID, error) {
	leases := make([]clientv3.LeaseID, count)
	var grants errgroup.Group
	for i := range leases {
		grants.Go(func() error {
			lease, err := s.admin.Grant(ctx, featureTTL)
			if err == nil {
				leases[i] = lease.ID
			}
			return err
		})
	}
	return leases, grants.Wait()
}

// renewalsOnSharedStream renews a batch of leases on a new stream in each call, and alternates between two batches.
// grpc-proxy renews the leases of a stream at its own pace, so it would hold a second renewal for a third of the TTL.
// It forgets a lease shortly after the stream has ended.
func renewalsOnSharedStream(ctx context.Context, s turnSetting) (caller, error) {
	leases, err := s.grantLeases(ctx, 2*renewalBatch)
	if err != nil {
		return nil, err
	}
	batch, next := leases[:renewalBatch], leases[renewalBatch:]
	return func(ctx context.Context) error {
		batch, next = next, batch
		return renewAll(ctx, s.cli, batch)
	}, nil
}

func renewAll(ctx context.Context, cli routeClient, leases []clientv3.LeaseID) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewLeaseClient(cli.conn).LeaseKeepAlive(ctx)
	if err != nil {
		return err
	}
	for _, lease := range leases {
		if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(lease)}); err != nil {
			return err
		}
	}
	for range leases {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		if response.TTL <= 0 {
			return fmt.Errorf("the live lease %x is reported as gone", response.ID)
		}
	}
	return nil
}
