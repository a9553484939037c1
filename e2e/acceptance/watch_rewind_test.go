//go:build acceptance

package acceptance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// quietWatcher watches the prefix "q", and returns the function that expects its next events.
type quietWatcher func(ctx context.Context, w *watchTest) (expect func(revisions []int64))

func watchQuietPrefixWith(connect func(*watchTest) *clientv3.Client) quietWatcher {
	return func(ctx context.Context, w *watchTest) func([]int64) {
		events := connect(w).Watch(ctx, "q", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		w.next(events)
		return func(revisions []int64) {
			for len(revisions) > 0 {
				r := w.next(events) // It can be a progress notification.
				must(w.T, r.Err())
				for _, ev := range r.Events {
					if ev.Kv.ModRevision != revisions[0] {
						w.Fatalf("got revision %d, want %d", ev.Kv.ModRevision, revisions[0])
					}
					revisions = revisions[1:]
				}
			}
		}
	}
}

var quietWatchers = map[string]quietWatcher{
	"library": watchQuietPrefixWith(func(w *watchTest) *clientv3.Client { return newComparedClient(w.T, w.cluster.ClientConfig()) }),
	"clientv3 behind the gateway": watchQuietPrefixWith(func(w *watchTest) *clientv3.Client {
		return newOfficialClient(w.T, gatewayClientConfig(w.T, w.cluster))
	}),
	"Java behind the gateway": func(ctx context.Context, w *watchTest) func([]int64) {
		conn := rawDial(w.T, grpcGatewayStart(w.T, w.cluster).address, nil, grpc.WithUserAgent(javaAgent))
		watch := openRawWatchWith(ctx, w.T, conn, &pb.WatchCreateRequest{Key: []byte("q"), RangeEnd: []byte("r")})
		watch.expectCreated(0)
		return func(revisions []int64) { watch.expectEvents(map[int64][]int64{0: revisions}) }
	},
}

// outageCase is what happens to the cluster's history around an outage.
type outageCase struct {
	restores, passwords bool
	beforeKill          func() // It may be nil.
}

// The cluster passes its old revision before the client is back, so nothing shows whether it has been restored.
func TestWatchMissesNoEventAfterAnOutage(t *testing.T) {
	t.Parallel()
	cases := map[string]outageCase{"restart": {}, "restore": {restores: true}}
	for client, watch := range quietWatchers {
		for name, tt := range cases {
			t.Run(fmt.Sprint(client, ", ", name), func(t *testing.T) {
				simulate(t, func(t *testing.T) { tt.run(t, watch) })
			})
		}
	}
}

// The restarted members refuse the token of the stream, so clientv3 has to log in and resume the watch by itself.
func TestWatchWithAPasswordMissesNoEventAfterAnOutage(t *testing.T) {
	t.Parallel()
	cases := map[string]outageCase{
		"restore": {restores: true, passwords: true},
		"restart": {passwords: true},
	}
	for _, client := range []string{"library", "clientv3 behind the gateway"} {
		for name, tt := range cases {
			t.Run(fmt.Sprint(client, ", ", name), func(t *testing.T) {
				simulate(t, func(t *testing.T) { tt.run(t, quietWatchers[client]) })
			})
		}
	}
}

// The restored cluster compacts the changes of the watched key, at a revision that the watch had passed in the old cluster.
func TestWatchEndsIfARestoredClusterHasCompactedItsEvents(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c, ctx := start(t, cluster.Config{}), harnessContext(t, 2*time.Minute)
		w := &watchTest{T: t, cluster: c, admin: leaderOf(t, c).Client()}
		events := via.opener(t, c)().Watch(ctx, "quiet", clientv3.WithCreatedNotify())
		w.next(events)
		w.mustDeliver(events, "quiet")

		outageCase{restores: true}.beginOutage(ctx, w)
		w.putRepeatedly("quiet", 3)
		must(t, errorOf(w.admin.Compact(ctx, w.putRepeatedly("other", 2)[1], clientv3.WithCompactPhysical())))
		w.putRepeatedly("other", revisionsLostInARestore)
		setAllClientFaults(t, c, cluster.Fault{})
		if r := w.nextNews(events); !errors.Is(r.Err(), rpctypes.ErrCompacted) {
			t.Errorf("got %d events and %v, want the watch to end as compacted", len(r.Events), r.Err())
		}
	})
}

func (tt outageCase) run(t *testing.T, watch quietWatcher) {
	c, ctx := start(t, cluster.Config{Auth: tt.passwords}), harnessContext(t, 2*time.Minute)
	w := &watchTest{T: t, cluster: c, admin: leaderOf(t, c).Client()}
	expect := watch(ctx, w)
	expect(w.putRepeatedly("quiet", 1))

	tt.beginOutage(ctx, w)
	changes := w.putRepeatedly("quiet", 2*revisionsLostInARestore)
	setAllClientFaults(t, c, cluster.Fault{})
	expect(changes)
}

// revisionsLostInARestore are written after the snapshot of [outageCase.beginOutage].
const revisionsLostInARestore = 10

// beginOutage lets the quiet watches pass some revisions, and then restarts or restores all members. They return in a later
// term than before, but only w.admin can reach them.
func (tt outageCase) beginOutage(ctx context.Context, w *watchTest) {
	t, c := w.T, w.cluster
	snapshot, err := c.Snapshot(ctx)
	must(t, err)
	w.putRepeatedly("other", revisionsLostInARestore)
	time.Sleep(watchProgressAge + time.Second)
	term := currentTerm(t, c)

	if tt.beforeKill != nil {
		tt.beforeKill()
	}
	fault.KillAll(c)
	time.Sleep(2 * time.Second)
	setAllClientFaults(t, c, cluster.Fault{Drop: true})
	if tt.restores {
		must(t, c.Restore(ctx, snapshot, cluster.RestoreOptions{}))
	} else {
		must(t, fault.StartAll(ctx, c))
	}
	for currentTerm(t, c) <= term {
		must(t, c.Transfer(ctx, followersOf(t, c)[0]))
	}
	w.admin = leaderOf(t, c).Client()
}

// The members vanish without a reset, so the gateway's streams are still open when it stops.
func TestWatchMissesNoEventIfTheGatewayStopsBeforeARestore(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c, ctx := start(t, cluster.Config{}), harnessContext(t, 5*time.Minute)
		g, w := grpcGatewayStart(t, c), &watchTest{T: t, cluster: c, admin: leaderOf(t, c).Client()}
		expect := watchQuietPrefixWith(func(*watchTest) *clientv3.Client { return newOfficialClient(t, g.plainConfig()) })(ctx, w)
		expect(w.putRepeatedly("quiet", 1))
		snapshot, err := c.Snapshot(ctx)
		must(t, err)
		w.putRepeatedly("other", 3)
		time.Sleep(watchProgressAge + time.Second)

		setAllClientFaults(t, c, cluster.Fault{Drop: true})
		fault.KillAll(c)
		time.Sleep(time.Minute)
		g.Stop(setupTimeout)
		must(t, c.Restore(ctx, snapshot, cluster.RestoreOptions{}))
		w.admin = leaderOf(t, c).Client()
		changes := w.putRepeatedly("quiet", 10)
		setAllClientFaults(t, c, cluster.Fault{})
		grpcGatewayStart(t, c)
		expect(changes)
	})
}

// A gateway with one endpoint makes no checks, so only the answers during its stop show that there is no outage.
func TestRestartOfAGatewayWithOneEndpointRewindsNoWatch(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c, ctx := start(t, cluster.Config{}), harnessContext(t, 2*time.Minute)
		startGateway := func() *gatewayRun { return gatewayStart(t, c, c.Endpoints()[:1], "--grpc", "--no-discovery") }
		g, w := startGateway(), &watchTest{T: t, cluster: c, admin: leaderOf(t, c).Client()}
		var expectations []func([]int64)
		for range 50 {
			connect := func(*watchTest) *clientv3.Client { return newOfficialClient(t, g.plainConfig()) }
			expectations = append(expectations, watchQuietPrefixWith(connect)(ctx, w))
		}
		must(t, errorOf(w.admin.Compact(ctx, w.putRepeatedly("other", 5)[4])))
		time.Sleep(10 * time.Second)

		g.Stop(setupTimeout)
		startGateway()
		changes := w.putRepeatedly("quiet", 1)
		for _, expect := range expectations {
			expect(changes)
		}
	})
}

func (w *watchTest) putRepeatedly(key string, times int) (revisions []int64) {
	for range times {
		revisions = append(revisions, w.put(key, ""))
	}
	return revisions
}

func currentTerm(t *testing.T, c *cluster.Cluster) uint64 {
	r, err := leaderOf(t, c).Client().Get(t.Context(), "key")
	must(t, err)
	return r.Header.RaftTerm
}

// A rewound watch makes its member scan all history since the last event.
func TestRollingRestartRewindsNoWatch(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c, ctx := start(t, cluster.Config{}), harnessContext(t, 2*time.Minute)
		w := &watchTest{T: t, cluster: c, admin: leaderOf(t, c).Client()}
		starts := make(startRevisions, 100)
		cfg := c.ClientConfig()
		cfg.DialOptions = append(cfg.DialOptions, grpc.WithStatsHandler(starts))
		expect := watchQuietPrefixWith(func(*watchTest) *clientv3.Client { return newClient(t, cfg) })(ctx, w)
		passed := w.putRepeatedly("other", 10)[9]
		time.Sleep(watchProgressAge + time.Second)

		for _, m := range slices.Repeat(c.Members(), 2) {
			m.Etcd().Kill()
			must(t, m.Start())
			must(t, m.Ready(ctx))
			time.Sleep(5 * time.Second)
		}
		w.admin = leaderOf(t, c).Client()
		expect(w.putRepeatedly("quiet", 1))
		if len(starts) == 0 {
			t.Fatal("the watch has never moved")
		}
		for range len(starts) {
			if start := <-starts; start < passed {
				t.Errorf("the watch was resumed from revision %d, although it had passed %d", start, passed)
			}
		}
	})
}

// startRevisions is a stats.Handler that collects the revisions from which the watch of "q" is resumed.
type startRevisions chan int64

func (s startRevisions) HandleRPC(_ context.Context, event stats.RPCStats) {
	sent, isSent := event.(*stats.OutPayload)
	if !isSent {
		return
	}
	request, _ := sent.Payload.(*pb.WatchRequest)
	if create := request.GetCreateRequest(); string(create.GetKey()) == "q" && create.GetStartRevision() > 0 {
		s <- create.GetStartRevision()
	}
}

func (startRevisions) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (startRevisions) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (startRevisions) HandleConn(context.Context, stats.ConnStats)                       {}

// Most of these streams get no response of their own, because they share the progress replies on their connection.
func TestRollingRestartEndsNoQuietWatchAmongManyStreams(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c, ctx := start(t, cluster.Config{}), harnessContext(t, 5*time.Minute)
		w := &watchTest{T: t, cluster: c, admin: leaderOf(t, c).Client()}
		cli := via.separateClients(t, c)()
		var watches []clientv3.WatchChan
		for range 50 {
			watcher := clientv3.NewWatcher(cli)
			defer watcher.Close()
			events := watcher.Watch(ctx, "quiet", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
			must(t, new(<-events).Err())
			watches = append(watches, events)
		}
		passed := w.putRepeatedly("other", 10)[9]
		time.Sleep(11 * time.Second)
		must(t, errorOf(w.admin.Compact(ctx, passed)))

		for _, m := range c.Members() {
			m.Etcd().Kill()
			must(t, m.Start())
			must(t, m.Ready(ctx))
			time.Sleep(30 * time.Second)
		}
		w.admin = leaderOf(t, c).Client()
		w.putRepeatedly("quiet", 1)
		for i, events := range watches {
			if r := <-events; len(r.Events) != 1 {
				t.Fatalf("watch %d has got %d events and the error %v, want one event", i, len(r.Events), r.Err())
			}
		}
	})
}
