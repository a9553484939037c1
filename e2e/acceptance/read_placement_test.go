//go:build acceptance

package acceptance

import (
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// limitResponses limits what each of the members can send to all clients together.
func limitResponses(t *testing.T, c *cluster.Cluster, bitsPerSecond int, members ...*cluster.Member) {
	t.Helper()
	for _, m := range members {
		must(t, c.Network().Set(m.Name, cluster.ClientHost, cluster.Fault{BitsPerSecond: bitsPerSecond}))
	}
}

// The responses take half of what the three links carry, which is half as much again as the leader's link.
func TestReadsOfAFleetUseTheLinksOfAllMembers(t *testing.T) {
	const clients, perSecond = 10, 30
	// A response occupies its link for 5 ms, and clients that choose the same member wait for each other.
	const maxMedian = 25 * time.Millisecond
	simulateEachDeployment(t, cluster.Config{}, func(t *testing.T, c *cluster.Cluster, connect func() *clientv3.Client) {
		storeValue(t, c, "key", 16_000)
		fleet := make([]*clientv3.Client, clients)
		for i := range fleet {
			fleet[i] = connect()
		}
		warmUp(t, clientv3.OpGet("missing"), fleet...)
		limitResponses(t, c, 25_000_000, c.Members()...)
		var started []func() callResults
		for _, cli := range fleet {
			started = append(started, startAtRate(cli, perSecond, 6*time.Second, clientv3.OpGet("key"), txnThatReads("key")))
			time.Sleep(time.Second / perSecond / clients)
		}
		reads := resultsOfAll(started)
		// A backlog that would reach the deadline in a longer run exceeds this limit.
		reads.expectSuccessWithin(t, time.Second, "reads")
		if reads.median() > maxMedian {
			t.Errorf("want a median of at most %v", maxMedian)
		}
	})
}

func TestReadsLeaveANarrowLinkToTheLeader(t *testing.T) {
	t.Parallel()
	for name, read := range readsOfOneKey("key") {
		t.Run(name, func(t *testing.T) {
			simulateEachDeployment(t, cluster.Config{}, func(t *testing.T, c *cluster.Cluster, connect func() *clientv3.Client) {
				storeValue(t, c, "key", 32_000)
				cli := connect()
				warmUp(t, read, cli)
				limitResponses(t, c, 1_500_000, leaderOf(t, c))
				callAtRate(cli, 10, 20*time.Second, read).expectSuccessWithin(t, fixedRateDeadline, "reads")
			})
		})
	}
}

func TestBurstsOfReadsAvoidADistantFollower(t *testing.T) {
	simulateEachDeployment(t, cluster.Config{}, func(t *testing.T, c *cluster.Cluster, connect func() *clientv3.Client) {
		follower, distance := followersOf(t, c)[0], cluster.Fault{Delay: 30 * time.Millisecond}
		must(t, c.SetPeerFault(follower, distance))
		must(t, c.SetClientFault(follower, distance))
		expectFastBursts(t, c, connect())
	})
}

func TestBurstsOfReadsAvoidAFollowerWithASlowDisk(t *testing.T) {
	simulateEachDeployment(t, cluster.Config{SlowDisks: true}, func(t *testing.T, c *cluster.Cluster, connect func() *clientv3.Client) {
		must(t, followersOf(t, c)[0].SlowDisk(80*time.Millisecond))
		// A read waits for the disk only if its member has writes to apply.
		awaitWrites := startAtRate(leaderOf(t, c).Client(), 15, 10*time.Second, putOfSize("other", 1))
		defer awaitWrites()
		expectFastBursts(t, c, connect())
	})
}

// The follower's checks are fast, so only a caller could find out about its link.
func TestLargeReadsStayAtAnIdleLeader(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{})
		storeValue(t, c, "large", 200_000)
		limitResponses(t, c, 200_000_000, c.Members()...)
		limitResponses(t, c, 1_500_000, followersOf(t, c)[0])
		cli := via.separateClients(t, c)()
		warmUp(t, clientv3.OpGet("small"), cli)
		for name, read := range readsOfOneKey("large") {
			callAtRate(cli, 10, 3*time.Second, read).expectSuccessWithin(t, 25*time.Millisecond, name)
		}
	})
}

// expectFastBursts requires the leader's latency of bursts of eight Gets, first of small values and then of mixed sizes.
func expectFastBursts(t *testing.T, c *cluster.Cluster, cli *clientv3.Client) {
	t.Helper()
	storeValue(t, c, "small", 100)
	storeValue(t, c, "large", 500_000)
	small, large := clientv3.OpGet("small"), clientv3.OpGet("large")
	// Work takes no virtual time, so the link has to make the large value slower. It takes 10 ms.
	limitResponses(t, c, 400_000_000, leaderOf(t, c))
	warmUp(t, small, cli)
	bursts := func(firstOfBurst ...clientv3.Op) callResults {
		const perSecond, length = 5, 4 * time.Second
		started := []func() callResults{startAtRate(cli, perSecond, length, firstOfBurst...)}
		for range 7 {
			started = append(started, startAtRate(cli, perSecond, length, small))
		}
		return resultsOfAll(started)
	}
	bursts(small).expectSuccessWithin(t, 5*time.Millisecond, "small values")
	bursts(small, large, large, small).expectSuccessWithin(t, 25*time.Millisecond, "mixed sizes")
}

// All members are busy, so that the client has no reason to leave one before its partition.
func TestReadsLeaveABusyMemberThatIsPartitioned(t *testing.T) {
	t.Parallel()
	// The manual asks for a deadline of ten times the usual latency.
	const latency = fixedRateDeadline / 10
	for _, role := range []fault.Role{fault.Leader, fault.Follower} {
		t.Run(string(role), func(t *testing.T) {
			simulateEachDeployment(t, cluster.Config{}, func(t *testing.T, c *cluster.Cluster, connect func() *clientv3.Client) {
				target, err := role.Member(t.Context(), c)
				must(t, err)
				cli, get := connect(), clientv3.OpGet("key")
				warmUp(t, get, cli)
				saturateLinks(t, c, latency)
				awaitReads := startAtRate(cli, 20, 10*time.Second, get, txnThatReads("key"))
				time.Sleep(5 * time.Second)
				injectFault(t, fault.Cut, c, target)
				reads := awaitReads()
				reads.expectSuccessWithin(t, fixedRateDeadline, "reads")
				if reads.median() < 300*time.Millisecond {
					t.Error("the members were not busy")
				}
			})
		})
	}
}

// saturateLinks keeps another application's responses queued at each member, ahead of our responses and checks.
// Its reads are serializable, so they go on in a partition.
func saturateLinks(t *testing.T, c *cluster.Cluster, latency time.Duration) {
	const timePerResponse = 160 * time.Millisecond
	if bubble == nil {
		t.Skip("only the simulated network has so long a queue")
	}
	storeValue(t, c, "filler", 10_000)
	limitResponses(t, c, 500_000, c.Members()...)
	var reading sync.WaitGroup
	t.Cleanup(reading.Wait)
	for _, m := range c.Members() {
		bubble.network.UseFIFO(m.Name, cluster.ClientHost)
		kv := pb.NewKVClient(rawDial(t, strings.TrimPrefix(m.Endpoint(), "http://"), nil, grpc.WithContextDialer(dialTCP)))
		for range latency / timePerResponse {
			reading.Go(func() {
				var err error
				for err == nil {
					_, err = kv.Range(t.Context(), &pb.RangeRequest{Key: []byte("filler"), Serializable: true})
				}
			})
		}
	}
}

// The token expires at the followers while the leader gets all reads. Large values then make the leader slow.
func TestReadsAvoidFollowersThatHaveForgottenAFixedToken(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := startWithTokenTTL(t, 3, 5)
		storeValue(t, c, "large", 200_000)
		limitResponses(t, c, 50_000_000, c.Members()...)
		cfg, connect := c.ClientConfig(), func(cfg clientv3.Config) *clientv3.Client { return newClient(t, cfg) }
		if via == viaGateway {
			cfg = grpcGatewayStart(t, c).plainConfig()
			connect = func(cfg clientv3.Config) *clientv3.Client { return newOfficialClient(t, cfg) }
		}
		login, err := leaderOf(t, c).Client().Authenticate(t.Context(), cluster.RootUser, cluster.RootPassword)
		must(t, err)
		cfg.Username, cfg.Password, cfg.Token = "", "", login.Token
		cli := connect(cfg)
		awaitSmall := startAtRate(cli, 10, 10*time.Second, clientv3.OpGet("small"))
		time.Sleep(time.Second)
		restartAFollower(t, c)
		awaitSmall()
		before := refusedTokens(t, c)
		callAtRate(cli, 20, 5*time.Second, clientv3.OpGet("large")).expectSuccessWithin(t, time.Second, "reads")
		if refused := refusedTokens(t, c) - before; refused == 0 || refused > 25 {
			t.Errorf("the members have refused %v tokens during 100 reads, want a few", refused)
		}
	})
}

func refusedTokens(t *testing.T, c *cluster.Cluster) (sum float64) {
	for _, m := range c.Members() {
		refused, err := m.Metric(t.Context(), "grpc_server_handled_total", `grpc_code="Unauthenticated"`)
		must(t, err)
		sum += refused
	}
	return sum
}
