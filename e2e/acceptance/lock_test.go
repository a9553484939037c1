//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// This file has what the tests of the lock RPCs share, and the tests of their queue. With -official, the entry "library"
// is the official client, whose calls a member runs.

const lockName = "lock"

// entry is how an application uses quorumwise.
type entry string

const (
	viaLibrary entry = "library"
	viaGateway entry = "gateway"
)

var entries = []entry{viaLibrary, viaGateway}

// connect returns the application's connection, and its client if that is the library.
func (e entry) connect(t *testing.T, c *cluster.Cluster) (*grpc.ClientConn, *clientv3.Client) {
	if e == viaGateway {
		return rawDial(t, grpcGatewayStart(t, c).address, nil), nil
	}
	cli := newComparedClient(t, c.ClientConfig())
	if *useOfficial {
		cli.ActiveConnection().Connect()
		time.Sleep(time.Second)
	} else {
		discoveryAwait(t, cli, c.Members())
	}
	return cli.ActiveConnection(), cli
}

func simulateWithEachEntry(t *testing.T, test func(*testing.T, entry)) {
	t.Parallel()
	for _, via := range entries {
		t.Run(string(via), func(t *testing.T) { simulate(t, func(t *testing.T) { test(t, via) }) })
	}
}

// lockRPC is one of the two calls that wait until the caller's key is the oldest.
type lockRPC string

const (
	lockCall     lockRPC = "Lock"
	campaignCall lockRPC = "Campaign"
)

// rpcOf lets the contenders of a test use both in turn.
func rpcOf(contender int) lockRPC { return []lockRPC{lockCall, campaignCall}[contender%2] }

// releaseFunc calls Unlock or Resign.
type releaseFunc func(context.Context) error

func (rpc lockRPC) call(ctx context.Context, conn *grpc.ClientConn, name string, lease int64) (releaseFunc, error) {
	if rpc == lockCall {
		locks := v3lockpb.NewLockClient(conn)
		held, err := locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte(name), Lease: lease})
		return func(ctx context.Context) error {
			_, err := locks.Unlock(ctx, &v3lockpb.UnlockRequest{Key: held.GetKey()})
			return err
		}, err
	}
	elections := v3electionpb.NewElectionClient(conn)
	won, err := elections.Campaign(ctx, &v3electionpb.CampaignRequest{Name: []byte(name), Lease: lease})
	return func(ctx context.Context) error {
		_, err := elections.Resign(ctx, &v3electionpb.ResignRequest{Leader: won.GetLeader()})
		return err
	}, err
}

// contender repeats its call with the same lease until it holds the lock, as jetcd and dotnet-etcd do.
type contender struct {
	rpc      lockRPC
	conn     *grpc.ClientConn
	lock     string
	deadline time.Duration // Of each call. Zero means none.
	pause    time.Duration // Before a repetition.

	lease int64
	holds chan struct{} // Closed once a call has succeeded. The following can be read after that.

	since    time.Time
	release  releaseFunc
	failures []error
}

// queue starts the calls, and returns when the contender's key exists.
func (c contender) queue(t *testing.T, members *cluster.Cluster) *contender {
	t.Helper()
	admin := leaderOf(t, members).Client()
	c.lease, c.holds = grantLease(t, admin.ActiveConnection()), make(chan struct{})
	go c.callUntilHeld(t.Context())
	eventually(t, setupTimeout, "the contender has its key", func() bool { return countKeys(t, admin, c.key()) == 1 })
	return &c
}

func (c *contender) callUntilHeld(ctx context.Context) {
	for ok := true; ok; ok = clock.Sleep(ctx, max(c.pause, time.Millisecond)) {
		err := within(ctx, c.deadline, func(ctx context.Context) (err error) {
			c.release, err = c.rpc.call(ctx, c.conn, c.lock, c.lease)
			return err
		})
		if err == nil {
			c.since = time.Now()
			close(c.holds)
			return
		}
		c.failures = append(c.failures, err)
	}
}

// within makes a call with a deadline, unless that is zero.
func within(ctx context.Context, deadline time.Duration, call func(context.Context) error) error {
	if deadline == 0 {
		return call(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, deadline)
	defer cancel()
	return call(ctx)
}

func (c *contender) key() string { return fmt.Sprintf("%s/%x", c.lock, c.lease) }

func (c *contender) isHolder() bool {
	select {
	case <-c.holds:
		return true
	default:
		return false
	}
}

func countKeys(t *testing.T, cli *clientv3.Client, prefix string) int {
	t.Helper()
	keys, err := cli.Get(harnessContext(t, setupTimeout), prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	must(t, err)
	return int(keys.Count)
}

// atMember returns a contender whose calls that member runs, on a connection that no fault of the network concerns.
func atMember(m *cluster.Member, lock string) contender {
	return contender{rpc: lockCall, conn: m.Client().ActiveConnection(), lock: lock}
}

// expectTurnsInOrder has each contender release the lock once it is the only one that has it.
func expectTurnsInOrder(t *testing.T, queue []*contender) {
	t.Helper()
	for i, holder := range queue {
		eventually(t, setupTimeout, fmt.Sprint("contender ", i, " gets its turn"), holder.isHolder)
		time.Sleep(300 * time.Millisecond)
		if other := slices.IndexFunc(queue[i+1:], (*contender).isHolder); other >= 0 {
			t.Fatalf("contenders %d and %d both hold the lock", i, i+1+other)
		}
		if len(holder.failures) > 0 {
			t.Errorf("the %s of contender %d has failed: %v", holder.rpc, i, holder.failures)
		}
		must(t, holder.release(harnessContext(t, setupTimeout)))
	}
}

// queueWithMutex is like [contender.queue], for the concurrency package of the official client.
func queueWithMutex(t *testing.T, c *cluster.Cluster) *contender {
	admin := leaderOf(t, c).Client()
	session, err := concurrency.NewSession(admin)
	must(t, err)
	t.Cleanup(session.Orphan)
	mutex := concurrency.NewMutex(session, lockName)
	who := &contender{lock: lockName, lease: int64(session.Lease()), holds: make(chan struct{}), release: mutex.Unlock}
	go func() {
		if mutex.Lock(t.Context()) == nil {
			close(who.holds)
		}
	}()
	eventually(t, setupTimeout, "the mutex has its key", func() bool { return countKeys(t, admin, who.key()) == 1 })
	return who
}

func TestLockIsSharedWithEtcdsOwnRecipesInOrderOfArrival(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startWatchCluster(t, cluster.Config{})
		library, _ := viaLibrary.connect(t, c)
		gateway, _ := viaGateway.connect(t, c)
		var queue []*contender
		for i := range 4 {
			for _, conn := range []*grpc.ClientConn{library, c.Members()[0].Client().ActiveConnection(), gateway} {
				queue = append(queue, contender{rpc: rpcOf(i), conn: conn, lock: lockName}.queue(t, c))
			}
			queue = append(queue, queueWithMutex(t, c))
		}
		expectTurnsInOrder(t, queue)
	})
}

// A proxy adds its namespace to the keys of a Txn, but not to those of the lock RPCs.
func TestLockIsSharedWithTheOtherClientsOfAGRPCProxy(t *testing.T) {
	t.Parallel()
	for _, namespace := range []string{"", "app"} {
		t.Run("namespace="+namespace, func(t *testing.T) {
			c := startWatchCluster(t, cluster.Config{Members: 1})
			cfg := c.ClientConfig()
			cfg.Endpoints = []string{discoveryProxy(t, c, 0, "--endpoints", c.Endpoints()[0], "--namespace", namespace)}
			official, ours := newOfficialClient(t, cfg), newClient(t, cfg)
			_, err := official.Get(harnessContext(t, setupTimeout), "key")
			must(t, err)
			_, want := lockCall.call(t.Context(), official.ActiveConnection(), lockName, unknownLease)
			_, err = lockCall.call(t.Context(), ours.ActiveConnection(), lockName, unknownLease)
			expectError(t, "a Lock with an unknown lease", err, want)

			atMember := pickerCount(t, c, string(lockCall))
			var queue []*contender
			for i := range 2 {
				for _, cli := range []*clientv3.Client{official, ours} {
					queue = append(queue, contender{rpc: rpcOf(i), conn: cli.ActiveConnection(), lock: lockName}.queue(t, c))
				}
			}
			expectTurnsInOrder(t, queue)
			if calls := atMember()[0]; namespace == "" && calls != 1 {
				t.Errorf("the member has run %d Lock calls, want only that of the official client", calls)
			}
		})
	}
}

func TestWaiterDoesNotPollTheQueue(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const maxReads = 5 // Discovery may read meanwhile.
		c := startWatchCluster(t, cluster.Config{Members: 1})
		conn := newClient(t, c.ClientConfig()).ActiveConnection()
		var queue []*contender
		for range 2 {
			queue = append(queue, contender{rpc: lockCall, conn: conn, lock: lockName}.queue(t, c))
		}
		time.Sleep(time.Second)
		ranges := pickerCount(t, c, "Range")
		time.Sleep(10 * time.Second)
		if reads := ranges()[0]; reads > maxReads {
			t.Errorf("the member got %d reads while a call waited for 10 s, want at most %d", reads, maxReads)
		}
		expectTurnsInOrder(t, queue)
	})
}

func TestWaiterOutlastsCompactionsAndAWaiterAheadThatLeaves(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := startWatchCluster(t, cluster.Config{})
		conn, _ := via.connect(t, c)
		var queue []*contender
		for i := range 4 {
			queue = append(queue, contender{rpc: rpcOf(i), conn: conn, lock: lockName}.queue(t, c))
		}
		admin := leaderOf(t, c).Client()
		deleted, err := admin.Revoke(t.Context(), clientv3.LeaseID(queue[1].lease))
		must(t, err)
		_, err = admin.Compact(t.Context(), deleted.Header.Revision)
		must(t, err)
		expectTurnsInOrder(t, slices.Delete(queue, 1, 2))
	})
}
