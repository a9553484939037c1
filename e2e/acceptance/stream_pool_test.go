//go:build acceptance

package acceptance

// These tests show that the gateway outgrows a limit of streams. stream_limit_test.go has what happens where it cannot.

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// sessionCrowd is many official clients, each with a watch stream and a keepalive stream.
type sessionCrowd struct {
	t        *testing.T
	ttl      time.Duration // Of the sessions. A call or an event may take up to a third of it, and a fault lasts longer.
	clients  []*clientv3.Client
	sessions []*concurrency.Session
	events   atomic.Int64
	changes  int // How often the watched key has been written.
}

func startSessionCrowd(t *testing.T, cfg clientv3.Config, size int, ttl time.Duration) *sessionCrowd {
	crowd := &sessionCrowd{t: t, ttl: ttl}
	for range size {
		cli := newOfficialClient(t, cfg)
		countEvents(t.Context(), cli, &crowd.events)
		lease, err := cli.Grant(harnessContext(t, ttl/3), int64(ttl.Seconds()))
		must(t, err)
		session, err := concurrency.NewSession(cli, concurrency.WithLease(lease.ID))
		must(t, err)
		crowd.clients = append(crowd.clients, cli)
		crowd.sessions = append(crowd.sessions, session)
	}
	return crowd
}

// expectUnharmed has all clients write at once, get an event, and show that they still have their leases.
func (c *sessionCrowd) expectUnharmed() {
	c.t.Helper()
	var writing errgroup.Group
	for _, session := range c.sessions {
		writing.Go(func() error {
			return within(c.t.Context(), c.ttl/3, func(ctx context.Context) error {
				return errorOf(session.Client().Put(ctx, "other", "", clientv3.WithLease(session.Lease())))
			})
		})
	}
	must(c.t, writing.Wait())
	must(c.t, errorOf(c.clients[0].Put(harnessContext(c.t, c.ttl/3), "key", "")))
	c.changes++
	eventually(c.t, c.ttl/5, "each watch has each event once", func() bool { return int(c.events.Load()) == c.changes*len(c.clients) })
	for i, session := range c.sessions {
		select {
		case <-session.Done():
			c.t.Fatalf("client %d has lost its session", i)
		default:
		}
	}
}

// outlast loses the leader for longer than a TTL, and checks the crowd during the fault and after it.
func (c *sessionCrowd) outlast(g *gatewayRun, kind fault.Kind) {
	c.t.Helper()
	before, leader := len(g.Output()), leaderOf(c.t, g.cluster)
	heal := injectFault(c.t, kind, g.cluster, leader)
	time.Sleep(c.ttl + 5*time.Second)
	c.expectUnharmed()
	heal()
	g.awaitHealthy()
	c.expectUnharmed()
	expectCount(c.t, "lines about the ejection", strings.Count(g.Output()[before:], "member is unhealthy"), 1)
	expectCount(c.t, "summaries with a lost lease", strings.Count(g.Output(), "leases_lost=")-strings.Count(g.Output(), "leases_lost=0"), 0)
}

func limitOf(streams int) []string {
	return []string{fmt.Sprint("--max-concurrent-streams=", streams)}
}

func TestClientsOfTheGatewayOutgrowALimitOfStreams(t *testing.T) {
	t.Parallel()
	for name, cfg := range map[string]cluster.Config{
		"list": {}, "TLS and passwords": {TLS: true, Auth: true}, "DNS": {Topology: cluster.DNS}, "balancer": {Topology: cluster.Balancer},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				cfg.EtcdFlags = limitOf(20)
				g := grpcGatewayStart(t, start(t, cfg), fmt.Sprint("--lend-certificate=", cfg.TLS))
				ofClients := g.plainConfig()
				if cfg.Auth {
					ofClients.Username = cluster.AppUser
					ofClients.Password = cluster.AppPassword
				}
				crowd := startSessionCrowd(t, ofClients, 40, 15*time.Second)
				for _, kind := range []fault.Kind{fault.Cut, fault.Killed} {
					crowd.outlast(g, kind)
					time.Sleep(time.Minute) // The incident ends.
				}
				expectCount(t, "warnings", strings.Count(g.Output(), "stream_limit"), 0)
			})
		})
	}
}

// Also run with etcd 3.4.16, which has this limit whenever it uses TLS.
func TestGatewayOutgrowsTheLimitOfOldEtcdWithTLS(t *testing.T) {
	simulate(t, func(t *testing.T) {
		g := grpcGatewayStart(t, startWithStreamLimit(t, true), "--lend-certificate")
		conn, ctx := rawDial(t, g.address, nil), harnessContext(t, setupTimeout)
		openWatchStreams(ctx, t, conn, 4*streamLimit)
		must(t, rawPut(ctx, conn, "other"))
		expectCount(t, "warnings", strings.Count(g.Output(), "stream_limit"), 0)
	})
}

func TestGatewayThatStartsInAnOutageOutgrowsALimitOfStreams(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const watches = 100
		c := startWithLimitOf(t, 10)
		setAllClientFaults(t, c, cluster.Fault{Drop: true})
		cfg := gatewayStart(t, c, c.Endpoints(), "--grpc").plainConfig()
		var events atomic.Int64
		for range watches {
			countEvents(t.Context(), newOfficialClient(t, cfg), &events)
		}
		time.Sleep(10 * time.Second)
		setAllClientFaults(t, c, cluster.Fault{})
		must(t, putWithin5s(t.Context(), newOfficialClient(t, cfg)))
		eventually(t, 10*time.Second, "each watch has the event", func() bool { return events.Load() == watches })
	})
}

func TestFurtherConnectionsShowAClientItsOwnWrites(t *testing.T) {
	simulate(t, func(t *testing.T) {
		g := grpcGatewayStart(t, startWithLaggingFollower(t, cluster.Config{EtcdFlags: limitOf(10)}))
		cli := newOfficialClient(t, g.plainConfig())
		openWatchStreams(harnessContext(t, 10*time.Minute), t, rawDial(t, g.address, nil), 12) // They fill two groups, and see the writes first at times.
		for what, shows := range afterWrites {
			for range 100 {
				put, err := cli.Put(t.Context(), "key", "value")
				must(t, err)
				if !shows(t.Context(), t, cli, put.Header.Revision) {
					t.Fatalf("a %s misses the write before", what)
				}
			}
		}
	})
}

// connectionGate counts the connections to the members, and can refuse new ones.
type connectionGate struct {
	open     atomic.Int64
	isClosed atomic.Bool
}

func (g *connectionGate) startGateway(t *testing.T, c *cluster.Cluster) *gatewayRun {
	var endpoints []string
	for i, m := range c.Members() {
		endpoints = append(endpoints, relayedEndpoint(t, c, m, cluster.Port(24000+i), g.relay))
	}
	gateway := gatewayStart(t, c, endpoints, "--grpc")
	gateway.awaitHealthy()
	time.Sleep(30 * time.Second) // Discovery closes its connections.
	return gateway
}

func (g *connectionGate) relay(near, far net.Conn) {
	defer near.Close()
	defer far.Close()
	if g.isClosed.Load() {
		return
	}
	g.open.Add(1)
	defer g.open.Add(-1)
	go io.Copy(near, far)
	io.Copy(far, near)
}

func TestGatewayHasFurtherConnectionsOnlyWhileALimitCallsForThem(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		flags   []string
		further int
	}{"no limit": {}, "limit": {flags: limitOf(20), further: 9 * 3}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				var gate connectionGate
				conn := rawDial(t, gate.startGateway(t, start(t, cluster.Config{EtcdFlags: tt.flags})).address, nil)
				usual := gate.open.Load()
				openWatchStreams(harnessContext(t, 10*time.Minute), t, conn, 100)
				time.Sleep(5 * time.Minute)
				expectCount(t, "further connections", int(gate.open.Load()-usual), tt.further)
				conn.Close()
				time.Sleep(75 * time.Second)
				expectCount(t, "further connections after the streams have ended", int(gate.open.Load()-usual), 0)
			})
		})
	}
}

// So it is when the gateway's certificate has expired, or a proxy has reached its limit of connections.
func TestGatewayFillsItsConnectionsAndWarnsIfItGetsNoFurtherOnes(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const limit = 20
		var gate connectionGate
		g := gate.startGateway(t, startWithLimitOf(t, limit))
		gate.isClosed.Store(true)
		conn, began := rawDial(t, g.address, nil), time.Now()
		openWatchStreams(harnessContext(t, 10*time.Minute), t, conn, 3*(limit-spareStreams))
		if took := time.Since(began); took > 4*time.Second {
			t.Errorf("the streams have taken %v, want one wait for new connections", took)
		}
		g.await("/health", "so further streams wait unless", 1)

		var events atomic.Int64
		cli := newOfficialClient(t, g.plainConfig())
		countEvents(t.Context(), cli, &events)
		must(t, putWithin5s(t.Context(), cli))
		gate.isClosed.Store(false)
		eventually(t, 5*time.Second, "the waiting watch has its event", func() bool { return events.Load() == 1 })
	})
}

func TestUnreadStreamedListsLeaveOtherClientsRoomUnderALimitOfStreams(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const limit = 10
		c := startWithLimitOf(t, limit)
		pickerFill(t, c, 8)
		g := grpcGatewayStart(t, c)
		stalled := pb.NewKVClient(rawDial(t, g.address, nil, grpc.WithStaticStreamWindowSize(64<<10)))
		for range 4 * limit {
			must(t, errorOf(stalled.RangeStream(t.Context(), &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})))
		}
		time.Sleep(5 * time.Second)
		startSessionCrowd(t, g.plainConfig(), 2, 15*time.Second).expectUnharmed()
	})
}
