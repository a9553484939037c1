package load

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// countingLeases grants leases with consecutive IDs, which never expire.
type countingLeases struct {
	clientv3.Lease
	granted clientv3.LeaseID
}

func (l *countingLeases) Grant(context.Context, int64) (*clientv3.LeaseGrantResponse, error) {
	l.granted++
	return &clientv3.LeaseGrantResponse{ID: l.granted}, nil
}

func (l *countingLeases) KeepAlive(ctx context.Context, _ clientv3.LeaseID) (<-chan *clientv3.LeaseKeepAliveResponse, error) {
	renewals := make(chan *clientv3.LeaseKeepAliveResponse)
	context.AfterFunc(ctx, func() { close(renewals) })
	return renewals, nil
}

func (l *countingLeases) Revoke(context.Context, clientv3.LeaseID) (*clientv3.LeaseRevokeResponse, error) {
	return &clientv3.LeaseRevokeResponse{}, nil
}

// With a new lease for each call, a late deletion would miss the holder's key, and every scenario would pass.
func TestContenderRepeatsWithTheSameLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stop, finish := context.WithCancel(t.Context())
		defer finish()
		var recorded App
		a := &app{
			Config: Config{Profile: standardProfile, LockDeadline: time.Second},
			cli:    clientv3.NewCtxClient(t.Context()), out: &recorder{emit: recorded.add}, stop: stop,
		}
		a.cli.Lease = &countingLeases{}
		var leases []clientv3.LeaseID
		acquire := func(ctx context.Context, _ *grpc.ClientConn, _ string, lease clientv3.LeaseID) (releaseFunc, error) {
			switch leases = append(leases, lease); len(leases) {
			case 1:
				return nil, status.Error(codes.Unavailable, "ejected")
			case 2:
				<-ctx.Done()
				return nil, status.FromContextError(ctx.Err()).Err()
			}
			return func(context.Context) error { finish(); return nil }, nil
		}

		contender{app: a, service: lockService{acquire: acquire}, acquired: func() {}}.run()

		if !slices.Equal(leases, []clientv3.LeaseID{1, 1, 1}) {
			t.Errorf("the calls had the leases %v, want the first one three times", leases)
		}
		records := recorded.Records()
		if len(records) != 3 {
			t.Fatalf("got %+v, want the failed call, the successful one and the release", records)
		}
		failed, locked, unlocked := records[0], records[1], records[2]
		if failed.What != Locked || failed.Err == "" || locked.What != Locked || locked.Err != "" || unlocked.What != Unlocked {
			t.Errorf("got %+v, want the failed call, the successful one and the release", records)
		}
		if held := unlocked.Begin.Sub(locked.End); held != holdTime {
			t.Errorf("the lock was held for %v, want %v", held, holdTime)
		}
	})
}
