package load

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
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
			cli:    clientv3.NewCtxClient(t.Context()), out: &recorder{emit: recorded.add}, stop: stop, calls: t.Context(),
		}
		a.cli.Lease = &countingLeases{}
		var leases []clientv3.LeaseID
		acquire := func(ctx context.Context, _ grpc.ClientConnInterface, _ string, lease clientv3.LeaseID) (releaseFunc, error) {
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
		records := slices.DeleteFunc(recorded.Records(), func(r Record) bool { return r.What == habit.LockGivenUp })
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

func TestHastyContender(t *testing.T) {
	const ms, never = time.Millisecond, time.Hour
	for name, c := range map[string]struct {
		haste habit.LockHaste
		takes []time.Duration // Each call, whether it locks or unlocks, succeeds after so long.
		want  []string        // The times count from the first call.
	}{
		"pauses": {habit.LockHaste{}, []time.Duration{never, 0, 0},
			[]string{"lock given up 0s-1s", "locked 1.1s-1.1s", "unlocked 6.1s-6.1s"}},
		"does not pause": {habit.LockHaste{NoPause: true}, []time.Duration{never, 0, 0},
			[]string{"lock given up 0s-1s", "locked 1s-1s", "unlocked 6s-6s"}},
		"gives the older call up while it holds the lock": {habit.LockHaste{Overlap: 300 * ms}, []time.Duration{never, 0, 0},
			[]string{"locked 700ms-700ms", "lock given up 0s-1s", "unlocked 5.7s-5.7s"}},
		"does not rely on the older call": {habit.LockHaste{Overlap: 300 * ms}, []time.Duration{800 * ms, 200 * ms, 0},
			[]string{"locked 700ms-900ms", "unlocked 5.9s-5.9s"}},
		"repeats its Unlock with more time": {habit.LockHaste{UnlockDeadline: ms}, []time.Duration{0, never, 9 * ms},
			[]string{"locked 0s-0s", "unlock given up 5s-5.001s", "unlocked 5.001s-5.01s"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stop, finish := context.WithCancel(t.Context())
				defer finish()
				var got []string
				first := time.Now().Add(pace)
				emit := func(r Record) {
					got = append(got, fmt.Sprint(r.What, " ", r.Begin.Sub(first), "-", r.End.Sub(first), r.Err))
					if r.What == Unlocked {
						finish()
					}
				}
				a := &app{
					Config: Config{Profile: standardProfile, LockDeadline: time.Second, Habits: habit.Set{Haste: c.haste}},
					cli:    clientv3.NewCtxClient(t.Context()), out: &recorder{emit: emit}, stop: stop, calls: t.Context(),
				}
				var calls atomic.Int32
				serve := func(ctx context.Context) error {
					clock.Sleep(ctx, c.takes[calls.Add(1)-1])
					return ctx.Err()
				}
				acquire := func(ctx context.Context, _ grpc.ClientConnInterface, _ string, _ clientv3.LeaseID) (releaseFunc, error) {
					return serve, serve(ctx)
				}

				contender{app: a, service: lockService{acquire: acquire}, acquired: func() {}}.contend(t.Context(), nil, 1)

				if !slices.Equal(got, c.want) {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}
