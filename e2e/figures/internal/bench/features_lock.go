package bench

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
)

// lockContenders is the number of callers that want a contended lock.
const lockContenders = 8

// locker is one contender for a lock.
type locker interface {
	Lock(context.Context) error
	Unlock(context.Context) error
}

type newLocker func(ctx context.Context, cli routeClient, name string, lease clientv3.LeaseID) (locker, error)

// locks takes and releases one lock in each call. Each contender has a lease of its own.
func locks(contenders int, create newLocker) preparation {
	return func(ctx context.Context, s turnSetting) (caller, error) {
		leases, err := s.grantLeases(ctx, contenders)
		if err != nil {
			return nil, err
		}
		idle := make(chan locker, contenders)
		for _, lease := range leases {
			l, err := create(ctx, s.cli, s.key(0), lease)
			if err != nil {
				return nil, err
			}
			idle <- l
		}
		return func(ctx context.Context) error {
			l := <-idle
			defer func() { idle <- l }()
			if err := l.Lock(ctx); err != nil {
				return err
			}
			return l.Unlock(ctx)
		}, nil
	}
}

// heldLock is a [locker] that keeps the lock for a while, so that a rival has begun to wait when it is released.
type heldLock struct{ locker }

// holdTime is how long a [heldLock] is held.
const holdTime = time.Millisecond

func newHeldLockRPC(ctx context.Context, cli routeClient, name string, lease clientv3.LeaseID) (locker, error) {
	l, err := newLockRPC(ctx, cli, name, lease)
	return heldLock{l}, err
}

// Unlock implements [locker].
func (l heldLock) Unlock(ctx context.Context) error {
	time.Sleep(holdTime)
	return l.locker.Unlock(ctx)
}

// newMutex leaves out the renewals of the session, which its lease does not need during a turn.
func newMutex(ctx context.Context, cli routeClient, name string, lease clientv3.LeaseID) (locker, error) {
	session, err := concurrency.NewSession(cli.Client, concurrency.WithLease(lease), concurrency.WithContext(ctx))
	if err != nil {
		return nil, err
	}
	session.Orphan()
	return concurrency.NewMutex(session, name), nil
}

// lockRPC uses etcd's Lock service, as clients in other languages do.
type lockRPC struct {
	service v3lockpb.LockClient
	request *v3lockpb.LockRequest
	key     []byte // while the lock is held
}

func newLockRPC(_ context.Context, cli routeClient, name string, lease clientv3.LeaseID) (locker, error) {
	return &lockRPC{service: v3lockpb.NewLockClient(cli.conn), request: &v3lockpb.LockRequest{Name: []byte(name), Lease: int64(lease)}}, nil
}

// Lock implements [locker].
func (l *lockRPC) Lock(ctx context.Context) error {
	response, err := l.service.Lock(ctx, l.request)
	l.key = response.GetKey()
	return err
}

// Unlock implements [locker].
func (l *lockRPC) Unlock(ctx context.Context) error {
	_, err := l.service.Unlock(ctx, &v3lockpb.UnlockRequest{Key: l.key})
	return err
}
