//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// An ordinary service has a session and a watch, makes one Get a second, and has its health read every 10 s.
// The figure "service" measures the same on real processes.

// serviceKind is a variant of the ordinary service.
type serviceKind string

const (
	ordinaryService       serviceKind = "ordinary"
	serviceWithoutStreams serviceKind = "without streams"
	serviceBehindGateway  serviceKind = "behind a gateway"
)

const serviceKey = "service"

// every calls f at an interval until the test ends, beginning at a random moment.
func every(t *testing.T, interval time.Duration, f func(context.Context)) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for pause := rand.N(interval); clock.Sleep(t.Context(), pause); pause = interval {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), time.Second)
			f(ctx)
			cancel()
		}
	})
}

// startService fails the test if a call of the service takes over a second. The watch is nil if it has none.
func startService(t *testing.T, c *cluster.Cluster, kind serviceKind) (events clientv3.WatchChan) {
	var cli *clientv3.Client
	readHealth := func(ctx context.Context) error { return client.Ready(ctx, cli) }
	if kind == serviceBehindGateway {
		g := grpcGatewayStart(t, c)
		cli = newOfficialClient(t, g.plainConfig())
		readHealth = func(context.Context) error {
			_, err := getPage("http://" + g.metrics + "/metrics")
			return err
		}
	} else {
		cli = newClient(t, c.ClientConfig())
	}
	if kind != serviceWithoutStreams {
		_, err := concurrency.NewSession(cli, concurrency.WithTTL(10))
		must(t, err)
		events = cli.Watch(t.Context(), serviceKey, clientv3.WithCreatedNotify())
		<-events
	}
	every(t, 10*time.Second, func(ctx context.Context) {
		if err := readHealth(ctx); err != nil {
			t.Errorf("reading the health: %v", err)
		}
	})
	every(t, time.Second, func(ctx context.Context) {
		if _, err := cli.Get(ctx, serviceKey); err != nil {
			t.Errorf("Get: %v", err)
		}
	})
	return events
}

func callsPerSecond(t *testing.T, c *cluster.Cluster, during time.Duration) float64 {
	count := func() (calls float64) {
		for _, m := range c.Members() {
			started, err := m.Metric(t.Context(), "grpc_server_started_total")
			must(t, err)
			calls += started
		}
		return calls
	}
	before := count()
	time.Sleep(during)
	return (count() - before) / during.Seconds()
}

func TestOrdinaryServiceAddsFewCalls(t *testing.T) {
	t.Parallel()
	for kind, limit := range map[serviceKind]float64{ordinaryService: 5.5, serviceWithoutStreams: 2, serviceBehindGateway: 5.5} {
		for _, rtt := range []time.Duration{0, 30 * time.Millisecond} {
			t.Run(fmt.Sprint(kind, " at ", rtt), func(t *testing.T) {
				simulate(t, func(t *testing.T) {
					c := start(t, cluster.Config{})
					setClientRTT(t, c, rtt)
					startService(t, c, kind)
					time.Sleep(10 * time.Second)
					const ownGets = 1
					added := callsPerSecond(t, c, time.Minute) - ownGets
					if t.Logf("it adds %.2f calls a second", added); added > limit {
						t.Errorf("want at most %v", limit)
					}
				})
			})
		}
	}
}

// earlyMoveInterval is how often a watch may move at a suspicion.
const earlyMoveInterval = 15 * time.Second

func TestWatchOfAnOrdinaryServiceSoonLeavesAFollowerThatIsCutOff(t *testing.T) {
	t.Parallel()
	for _, kind := range []serviceKind{ordinaryService, serviceBehindGateway} {
		t.Run(string(kind), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				// A check is due within 333 ms and missed after 100 ms. etcd sends a new watch its history within 100 ms.
				const cuts, maxSilence = 6, 560 * time.Millisecond
				c := start(t, cluster.Config{})
				setClientRTT(t, c, 2*time.Millisecond)
				events := startService(t, c, kind)
				expectSilence := func(afterTransfer, limit time.Duration) {
					if silence := silenceInAFollowerCut(t, c, events, afterTransfer); silence > limit {
						t.Errorf("the watch was silent for %v, want at most %v", silence, limit)
					}
				}
				for range cuts {
					expectSilence(earlyMoveInterval, maxSilence)
				}
				// A transfer can raise a suspicion. Soon after it, the watch may have to wait 300 ms more for the ejection.
				for range cuts / 2 {
					expectSilence(2*time.Second, maxSilence+300*time.Millisecond)
				}
			})
		})
	}
}

// silenceInAFollowerCut makes the member of a watch a follower, cuts it off, and returns when the next event arrives.
func silenceInAFollowerCut(t *testing.T, c *cluster.Cluster, events clientv3.WatchChan, afterTransfer time.Duration) time.Duration {
	memberOfWatch := func(after time.Duration) uint64 {
		time.Sleep(after + rand.N(time.Second))
		_, err := leaderOf(t, c).Client().Put(harnessContext(t, setupTimeout), serviceKey, "")
		must(t, err)
		resp := <-events
		must(t, resp.Err())
		return resp.Header.MemberId
	}
	from := memberOfWatch(earlyMoveInterval)
	for leaderOf(t, c).ID() == from {
		must(t, c.Transfer(harnessContext(t, setupTimeout), followersOf(t, c)[0]))
		from = memberOfWatch(afterTransfer)
	}
	leader := leaderOf(t, c)
	for _, m := range followersOf(t, c) {
		if m.ID() == from {
			must(t, c.SetPeerFault(m, cluster.Fault{Drop: true}))
			defer func() { must(t, c.SetPeerFault(m, cluster.Fault{})) }()
		}
	}
	began := time.Now()
	_, err := leader.Client().Put(harnessContext(t, setupTimeout), serviceKey, "")
	must(t, err)
	must(t, new(<-events).Err())
	defer time.Sleep(time.Second)
	return time.Since(began)
}
