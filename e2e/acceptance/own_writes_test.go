//go:build acceptance

package acceptance

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// startWithLaggingFollower returns a healthy cluster in which one follower is 5 ms behind.
func startWithLaggingFollower(t *testing.T, cfg cluster.Config) *cluster.Cluster {
	c := startWatchCluster(t, cfg)
	must(t, c.SetPeerFault(followersOf(t, c)[0], cluster.Fault{Delay: 5 * time.Millisecond}))
	return c
}

// afterWrite reports whether a call shows the write of the key "key" that has just returned the revision.
type afterWrite func(ctx context.Context, t *testing.T, cli *clientv3.Client, revision int64) bool

var afterWrites = map[string]afterWrite{
	"serializable read": func(ctx context.Context, t *testing.T, cli *clientv3.Client, revision int64) bool {
		r, err := cli.Get(ctx, "key", clientv3.WithSerializable())
		must(t, err)
		return r.Header.Revision >= revision
	},
	"serializable read at the revision": func(ctx context.Context, _ *testing.T, cli *clientv3.Client, revision int64) bool {
		_, err := cli.Txn(ctx).Then(clientv3.OpGet("k", clientv3.WithPrefix(), clientv3.WithSerializable(), clientv3.WithRev(revision))).Commit()
		return err == nil
	},
	"serializable RangeStream": func(ctx context.Context, t *testing.T, cli *clientv3.Client, revision int64) bool {
		stream, err := pb.NewKVClient(cli.ActiveConnection()).RangeStream(ctx, &pb.RangeRequest{Key: []byte("key"), Serializable: true, Revision: revision})
		for err == nil {
			_, err = stream.Recv()
		}
		return err == io.EOF
	},
	"new watch": func(ctx context.Context, t *testing.T, cli *clientv3.Client, revision int64) bool {
		watcher := clientv3.NewWatcher(cli)
		defer watcher.Close()
		events := watcher.Watch(ctx, "key", clientv3.WithCreatedNotify())
		created := <-events
		next, err := cli.Put(ctx, "key", "next")
		must(t, err)
		first := <-events
		must(t, first.Err())
		return created.Header.Revision >= revision && first.Events[0].Kv.ModRevision == next.Header.Revision
	},
	"lease list": func(ctx context.Context, t *testing.T, cli *clientv3.Client, _ int64) bool {
		lease, err := cli.Grant(ctx, 600)
		must(t, err)
		list, err := cli.Leases(ctx)
		must(t, err)
		return slices.Contains(list.Leases, clientv3.LeaseStatus{ID: lease.ID})
	},
}

func TestGRPCGatewayShowsAClientItsOwnWrites(t *testing.T) {
	t.Parallel()
	// Without a login of its own, the gateway cannot find out which member leads.
	for name, auth := range map[string]bool{"leader known": false, "leader unknown": true} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := startWithLaggingFollower(t, cluster.Config{Auth: auth})
				cfg := grpcGatewayStart(t, c, "--user=").plainConfig()
				rounds := 500
				if auth {
					cfg.Username, cfg.Password = cluster.AppUser, cluster.AppPassword
					rounds = 50 // Each stream costs a login.
				}
				cli := newOfficialClient(t, cfg)
				for what, shows := range afterWrites {
					ctx, missed := harnessContext(t, setupTimeout), 0
					for range rounds {
						put, err := cli.Put(ctx, "key", "value")
						must(t, err)
						if !shows(ctx, t, cli, put.Header.Revision) {
							missed++
						}
					}
					if missed > 0 {
						t.Errorf("%s: %d of %d miss the write before", what, missed, rounds)
					}
				}
			})
		})
	}
}

// One request is enough on a connection to one member.
func TestGRPCGatewayReportsProgressThroughTheClientsWrite(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startWithLaggingFollower(t, cluster.Config{})
		cli, ctx := newOfficialClient(t, grpcGatewayStart(t, c).plainConfig()), harnessContext(t, setupTimeout)
		for range 2 * len(c.Members()) { // The streams stay open, so each member gets two.
			watcher := clientv3.NewWatcher(cli)
			events := watcher.Watch(ctx, "quiet")
			put, err := cli.Put(ctx, "key", "value")
			must(t, err)
			must(t, watcher.RequestProgress(ctx))
			for reported := int64(0); reported < put.Header.Revision; {
				reported = (&watchTest{T: t}).next(events).Header.GetRevision()
			}
		}
	})
}

// A transaction reads its first key linearizably, and the others serializably at that revision.
func TestSTMDoesNotFailAtALaggingFollower(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const transactions = 300
		c := startWithLaggingFollower(t, cluster.Config{})
		cli, failed := newComparedClient(t, c.ClientConfig()), 0
		for range transactions {
			_, err := concurrency.NewSTM(cli, func(stm concurrency.STM) error {
				from, to := stm.Get("from"), stm.Get("to")
				stm.Put("from", to)
				stm.Put("to", from)
				return nil
			})
			if errors.Is(err, rpctypes.ErrFutureRev) {
				failed++
			} else {
				must(t, err)
			}
		}
		if failed > 0 {
			t.Errorf("%d of %d transactions have ended with a future revision", failed, transactions)
		}
		_, err := cli.Get(t.Context(), "from", clientv3.WithSerializable(), clientv3.WithRev(1<<40))
		expectError(t, "a revision that no member has", err, rpctypes.ErrFutureRev)
	})
}

// The gateway has just seen a higher revision than the cluster of these watches has.
func TestGRPCGatewayHidesNoEventAfterASwitchOfClusters(t *testing.T) {
	simulate(t, func(t *testing.T) {
		before, after := start(t, cluster.Config{}), start(t, cluster.Config{})
		balancer := newPathBalancer(t, before)
		closeBalancer := balancer.open(t, before)
		g := gatewayStart(t, before, []string{balancer.address}, "--grpc")
		g.awaitHealthy()
		cli, ctx := newOfficialClient(t, g.plainConfig()), harnessContext(t, setupTimeout)
		for range 20 {
			_, err := cli.Put(ctx, "key", "value")
			must(t, err)
		}
		closeBalancer()
		balancer.open(t, after)
		w := &watchTest{T: t, admin: leaderOf(t, after).Client()}
		for range 3 {
			w.mustDeliver(clientv3.NewWatcher(cli).Watch(ctx, "quiet"), "quiet")
		}
	})
}
