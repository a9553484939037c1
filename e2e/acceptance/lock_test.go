//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

const lockName = "lock"

// lockRPC is one of the two calls that wait until the caller's key is the oldest.
type lockRPC string

const (
	lockCall     lockRPC = "Lock"
	campaignCall lockRPC = "Campaign"
)

func (rpc lockRPC) call(ctx context.Context, conn *grpc.ClientConn, lease int64) (err error) {
	if rpc == lockCall {
		_, err = v3lockpb.NewLockClient(conn).Lock(ctx, &v3lockpb.LockRequest{Name: []byte(lockName), Lease: lease})
	} else {
		_, err = v3electionpb.NewElectionClient(conn).Campaign(ctx, &v3electionpb.CampaignRequest{Name: []byte(lockName), Lease: lease})
	}
	return err
}

// contender repeats its call with the same lease until it holds the lock, as jetcd does.
type contender struct {
	lease int64
	holds chan struct{}
}

// contend returns when the contender's key exists. Its first call ends with firstCall.
func contend(firstCall context.Context, t *testing.T, c *cluster.Cluster, rpc lockRPC, conn *grpc.ClientConn) contender {
	return contendWithPause(firstCall, t, c, rpc, conn, 300*time.Millisecond)
}

func contendWithPause(firstCall context.Context, t *testing.T, c *cluster.Cluster, rpc lockRPC, conn *grpc.ClientConn, retryPause time.Duration) contender {
	who := contender{lease: grantLease(t, conn), holds: make(chan struct{})}
	go func() {
		for ctx := firstCall; rpc.call(ctx, conn, who.lease) != nil; ctx = t.Context() {
			if !clock.Sleep(t.Context(), retryPause) {
				return
			}
		}
		close(who.holds)
	}()
	eventually(t, setupTimeout, "the contender has its key", func() bool {
		keys, err := leaderOf(t, c).Client().Get(t.Context(), who.key())
		return err == nil && keys.Count == 1
	})
	return who
}

func (c contender) key() string { return fmt.Sprintf("%s/%x", lockName, c.lease) }

func (c contender) isHolder() bool {
	select {
	case <-c.holds:
		return true
	default:
		return false
	}
}

// expectOneHolderAtATime wants both contenders to get the lock, one after the other.
func expectOneHolderAtATime(t *testing.T, c *cluster.Cluster, holder, waiter contender) {
	t.Helper()
	eventually(t, setupTimeout, "a contender holds the lock", func() bool { return holder.isHolder() || waiter.isHolder() })
	if time.Sleep(10 * time.Second); holder.isHolder() && waiter.isHolder() {
		t.Fatal("both contenders hold the lock")
	}
	if waiter.isHolder() {
		holder, waiter = waiter, holder
	}
	_, err := leaderOf(t, c).Client().Delete(t.Context(), holder.key())
	must(t, err)
	eventually(t, setupTimeout, "the other contender gets the lock", waiter.isHolder)
}

// lockRoute is how contenders reach the cluster.
type lockRoute func(*testing.T, *cluster.Cluster) *grpc.ClientConn

func throughGateway(t *testing.T, c *cluster.Cluster) *grpc.ClientConn {
	return rawDial(t, grpcGatewayStart(t, c).address, nil)
}

func throughLibrary(t *testing.T, c *cluster.Cluster) *grpc.ClientConn {
	cli := newClient(t, c.ClientConfig())
	discoveryAwait(t, cli, c.Members())
	return cli.ActiveConnection()
}

// etcd deletes the key of a cancelled call, and a member that was cut off does so when it returns.
func TestLockRPCsHaveOneHolder(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		route   lockRoute
		rpc     lockRPC
		givesUp bool // The caller itself cancels its first call.
	}{
		"gateway/Lock":          {throughGateway, lockCall, false},
		"library/Campaign":      {throughLibrary, campaignCall, false},
		"gateway/given up/Lock": {throughGateway, lockCall, true},
		"library/given up/Lock": {throughLibrary, lockCall, true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{})
				conn := tt.route(t, c)
				a := contend(t.Context(), t, c, tt.rpc, conn)
				calls := pickerCount(t, c, string(tt.rpc))
				firstCall, giveUp := context.WithCancel(t.Context())
				defer giveUp()
				b := contend(firstCall, t, c, tt.rpc, conn)
				cutOff := c.Members()[slices.Index(calls(), 1)]
				third := contend(t.Context(), t, c, tt.rpc, conn)
				if leaderOf(t, c) != cutOff {
					must(t, c.Transfer(t.Context(), cutOff))
				}

				must(t, c.SetPeerFault(cutOff, cluster.Fault{Drop: true}))
				if time.Sleep(3 * time.Second); tt.givesUp {
					giveUp()
				}
				time.Sleep(2 * time.Second)
				eventually(t, setupTimeout, "another member leads", func() bool { return leaderOf(t, c) != cutOff })
				admin := leaderOf(t, c).Client()
				_, err := admin.Delete(t.Context(), a.key())
				must(t, err)
				time.Sleep(time.Second)
				must(t, c.SetPeerFault(cutOff, cluster.Fault{}))
				_, err = cutOff.Client().Get(harnessContext(t, setupTimeout), "key")
				must(t, err)

				expectOneHolderAtATime(t, c, b, third)
			})
		})
	}
}

// With connections of their own, three of the nine would be at each member.
func TestRestartOfTheLeaderFailsOnlyItsShareOfLocks(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const waiters = 9
		c := start(t, cluster.Config{})
		g := grpcGatewayStart(t, c)
		must(t, <-queueForLock(t, rawDial(t, g.address, nil), lockName, 1))
		var outcomes []<-chan error
		for i := range int64(waiters) {
			outcomes = append(outcomes, queueForLock(t, rawDial(t, g.address, nil), lockName, i+2))
		}
		leader := leaderOf(t, c)
		must(t, c.Transfer(t.Context(), followersOf(t, c)[0]))
		leader.Etcd().Kill()
		must(t, leader.Start())
		must(t, leader.Ready(harnessContext(t, setupTimeout)))

		_, err := leaderOf(t, c).Client().Delete(t.Context(), lockName, clientv3.WithPrefix())
		must(t, err)
		failed := 0
		for _, outcome := range outcomes {
			if status.Code(<-outcome) == codes.Unavailable {
				failed++
			}
		}
		if failed > waiters/3 {
			t.Errorf("%d of %d waiting calls have failed", failed, waiters)
		}
	})
}
