package load

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
)

// lockService is one of etcd's two services for mutual exclusion. Unlike with package concurrency, one call
// waits on the caller's behalf, and whoever serves it deletes the caller's key if it is cancelled.
type lockService struct {
	name    string // It names the workers and their locks.
	acquire func(ctx context.Context, conn grpc.ClientConnInterface, lock string, lease clientv3.LeaseID) (releaseFunc, error)
}

// releaseFunc gives a lock back. It can be repeated after an error.
type releaseFunc func(context.Context) error

var lockServices = []lockService{{"lockrpc", acquireByLock}, {"campaign", acquireByCampaign}}

// waitForReady is what clientv3 sets for its own calls.
var waitForReady = grpc.WaitForReady(true)

func acquireByLock(ctx context.Context, conn grpc.ClientConnInterface, lock string, lease clientv3.LeaseID) (releaseFunc, error) {
	service := v3lockpb.NewLockClient(conn)
	resp, err := service.Lock(ctx, &v3lockpb.LockRequest{Name: []byte(lock), Lease: int64(lease)}, waitForReady)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) error {
		_, err := service.Unlock(ctx, &v3lockpb.UnlockRequest{Key: resp.Key}, waitForReady)
		return err
	}, nil
}

func acquireByCampaign(ctx context.Context, conn grpc.ClientConnInterface, lock string, lease clientv3.LeaseID) (releaseFunc, error) {
	service := v3electionpb.NewElectionClient(conn)
	resp, err := service.Campaign(ctx, &v3electionpb.CampaignRequest{Name: []byte(lock), Lease: int64(lease)}, waitForReady)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) error {
		_, err := service.Resign(ctx, &v3electionpb.ResignRequest{Leader: resp.Leader}, waitForReady)
		return err
	}, nil
}
