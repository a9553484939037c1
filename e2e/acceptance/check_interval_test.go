//go:build acceptance

package acceptance

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/prober"
)

const (
	longestCheckInterval = 2 * time.Second
	// servicesPerFault start evenly spread over one interval, so that one of them checks just before the fault.
	servicesPerFault = 12
	// shortestTTL is the least that etcd grants, in seconds.
	shortestTTL = 2
)

// openerAtLongestInterval returns a function that opens a client whose members are checked as rarely as is allowed.
func (e entry) openerAtLongestInterval(t *testing.T, c *cluster.Cluster, stallTolerance time.Duration) func() *clientv3.Client {
	if e == viaGateway {
		g := grpcGatewayStart(t, c, "--check-interval", longestCheckInterval.String(), "--stall-tolerance", stallTolerance.String())
		return func() *clientv3.Client { return newOfficialClient(t, g.plainConfig()) }
	}
	return func() *clientv3.Client {
		// Clients with loggers of their own share no checks.
		cli := newClient(t, c.ClientConfig(), client.WithCheckInterval(longestCheckInterval), client.WithStallTolerance(stallTolerance),
			client.WithLogger(slog.New(slog.DiscardHandler)))
		discoveryAwait(t, cli, c.Members())
		return cli
	}
}

// The clients make no calls, which would reveal the fault sooner. With their high stall tolerance, the follower ends the
// keepalive and Observe streams before it is ejected.
func TestStreamsThatRequireALeaderSurviveAtTheLongestCheckInterval(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{})
		open, admin := via.openerAtLongestInterval(t, c, 10*time.Second), leaderOf(t, c).Client()
		lease := grantLease(t, admin.ActiveConnection())
		election := observeElection(clientv3.WithRequireLeader(t.Context()), t, c, open().ActiveConnection(), 6)
		for _, follower := range followersOf(t, c) {
			ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(t.Context()))
			var watches []clientv3.WatchChan
			var renewals []*rawLease
			for range servicesPerFault {
				cli := open()
				watches = append(watches, cli.Watch(ctx, "key"))
				renewal := &rawLease{client: onceClient{t, cli.ActiveConnection(), ctx}, id: lease}
				must(t, renewal.renew())
				renewals = append(renewals, renewal)
				time.Sleep(longestCheckInterval / servicesPerFault)
			}
			election.proclaim(6 * time.Second)

			must(t, c.SetPeerFault(follower, cluster.Fault{Drop: true}))
			began, w := time.Now(), &watchTest{T: t, cluster: c, admin: admin}
			revision := w.put("key", "")
			for _, events := range watches {
				w.expectEvent(events, revision)
			}
			if silence := time.Since(began); silence > longestCheckInterval+600*time.Millisecond {
				t.Errorf("a watch was silent for %v", silence)
			}
			election.proclaim(6 * time.Second) // The follower has ended its streams by then.
			election.expectEachValueOnce().expectNone(t, "Observe streams")
			for _, renewal := range renewals {
				must(t, renewal.renew())
			}
			cancel()
			must(t, c.SetPeerFault(follower, cluster.Fault{}))
			time.Sleep(10 * time.Second)
		}
	})
}

// An election can be over before the next check, while the old leader still answers renewals.
func TestShortestLeasesSurviveAPartitionedLeaderAtTheLongestCheckInterval(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{})
		open := via.openerAtLongestInterval(t, c, prober.DefaultStallTolerance)
		var leases []clientv3.LeaseID
		var renewing sync.WaitGroup
		defer renewing.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for range servicesPerFault {
			cli := open()
			cli.Watch(ctx, "key")
			granted, err := cli.Grant(ctx, shortestTTL)
			must(t, err)
			leases = append(leases, granted.ID)
			// clientv3 gives a lease up by its own clock, which an election alone can exceed. This is about etcd's.
			renewal := &rawLease{client: onceClient{t, cli.ActiveConnection(), ctx}, id: int64(granted.ID)}
			renewing.Go(func() {
				for renewal.renew() == nil && clock.Sleep(ctx, shortestTTL*time.Second/3) {
				}
			})
			time.Sleep(longestCheckInterval / servicesPerFault)
		}
		time.Sleep(6 * time.Second)

		admin := followersOf(t, c)[0].Client()
		must(t, c.SetPeerFault(leaderOf(t, c), cluster.Fault{Drop: true}))
		time.Sleep(15 * time.Second)
		for _, lease := range leases {
			left, err := admin.TimeToLive(ctx, lease)
			if must(t, err); left.TTL < 0 {
				t.Errorf("lease %x has expired", lease)
			}
		}
	})
}

// Each client reads and writes once, at a later time after the fault than the one before.
func TestCallsSurviveAPartitionedLeaderAtTheLongestCheckInterval(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{})
		open := via.openerAtLongestInterval(t, c, prober.DefaultStallTolerance)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var calls []*timedCall
		for i := range servicesPerFault {
			cli, delay := open(), time.Duration(i)*3*time.Second/servicesPerFault
			cli.Watch(ctx, "key")
			calls = append(calls, &timedCall{name: "Put", run: func() error {
				time.Sleep(delay)
				return errorOf(cli.Put(ctx, "key", ""))
			}}, &timedCall{name: "Get", run: func() error {
				time.Sleep(delay)
				return errorOf(cli.Get(ctx, "key"))
			}})
		}
		time.Sleep(6 * time.Second)

		must(t, c.SetPeerFault(leaderOf(t, c), cluster.Fault{Drop: true}))
		runTogether(cancel, calls)
		for _, call := range calls {
			if call.err != nil {
				t.Errorf("%s: %v", call.name, call)
			}
		}
	})
}

// The gateway has no user, and so knows no leader. Some watches have to move to a member that has no leader either.
func TestWatchesHearOfALostQuorumAtAnyCheckInterval(t *testing.T) {
	for _, interval := range []time.Duration{0, longestCheckInterval} {
		t.Run(interval.String(), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{Auth: true, EtcdFlags: []string{"--bcrypt-cost=4"}})
				gateway, address, err := cluster.Gateway(t.Context(), c.Network(), cluster.ClientHost, "shim", c.Endpoints(),
					filepath.Join(t.TempDir(), "gateway.log"), "--grpc", "--check-interval", interval.String())
				must(t, err)
				t.Cleanup(gateway.Kill)
				ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(t.Context()))
				defer cancel()
				var watches []*timedCall
				for range 2 * len(c.Members()) {
					cfg := c.AdminConfig()
					cfg.Endpoints = []string{address}
					events := newOfficialClient(t, cfg).Watch(ctx, "key")
					watches = append(watches, &timedCall{name: "Watch", run: func() error { return new(<-events).Err() }})
				}
				time.Sleep(8 * time.Second)

				leader, follower := leaderOf(t, c), followersOf(t, c)[0]
				must(t, c.SetClientFault(leader, cluster.Fault{Drop: true}))
				must(t, c.SetPeerFault(leader, cluster.Fault{Drop: true}))
				must(t, c.SetPeerFault(follower, cluster.Fault{Drop: true}))
				runTogether(cancel, watches)
				for _, watch := range watches {
					if !errors.Is(watch.err, rpctypes.ErrNoLeader) || watch.took > 10*time.Second {
						t.Errorf("got %v, want no leader within 10 s", watch)
					}
				}
			})
		})
	}
}
