//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// streamLimit is that of etcd 3.4.16 with TLS.
const streamLimit = 250

// spareStreams of each connection are kept for calls, and streamCap is the rest.
const spareStreams, streamCap = 2, streamLimit - spareStreams

// startWithStreamLimit gives the limit to the built-in etcd. One from -watch-etcd has to have it by itself.
func startWithStreamLimit(t *testing.T, secure bool) *cluster.Cluster {
	cfg := cluster.Config{TLS: secure, Etcd: []string{*watchEtcd}}
	if *watchEtcd == "" {
		cfg.EtcdFlags = []string{fmt.Sprint("--max-concurrent-streams=", streamLimit)}
	}
	return start(t, cfg)
}

func openWatchStreams(ctx context.Context, t *testing.T, conn *grpc.ClientConn, count int) {
	for range count {
		openRawWatchWith(ctx, t, conn, &pb.WatchCreateRequest{Key: []byte("key")}).expectCreated(0)
	}
}

// maxGroups is how many connections the gateway opens to each member at most.
const maxGroups = 64

func TestGRPCGatewayWarnsBeyondItsLimitOfConnections(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const limit = 8
		g := grpcGatewayStart(t, startWithLimitOf(t, limit))
		conn := rawDial(t, g.address, nil)
		openWatchStreams(t.Context(), t, conn, maxGroups*limit)
		time.Sleep(3 * time.Second)
		expectCount(t, "warnings while streams are free", strings.Count(g.Output(), "stream_limit"), 0)
		openWatchStreams(t.Context(), t, conn, maxGroups*(3*(limit-spareStreams)-limit))
		time.Sleep(20 * time.Second)
		must(t, rawPut(harnessContext(t, time.Second), conn, "other"))
		g.await("/health", fmt.Sprint(limit-spareStreams, " of the ", limit, " streams"), 1)
		g.await("/health", "--max-concurrent-streams", 1)
		g.await("/metrics", `quorumwise_gateway_unprotected{cause="stream_limit"} 1`, 1)
		expectCount(t, "lines about a full connection", strings.Count(g.Output(), "unless another member has room"), 1)
		expectCount(t, "ends of the warning", strings.Count(g.Output(), "warning resolved"), 0)
		conn.Close()
		g.await("/health", "stream_limit", 0)
	})
}

func TestClientWarnsWhenTwoMembersWouldReachTheStreamLimit(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a := startIncidentApp(t, startWithStreamLimit(t, true), throughLibrary, slog.LevelInfo)
		cli, ctx := a.cli, t.Context()
		warns := func() bool { return a.warns(client.CauseStreamLimit) }
		time.Sleep(time.Second)
		openWatchStreams(ctx, t, cli.ActiveConnection(), 2*streamCap-1)
		if time.Sleep(time.Minute); warns() {
			t.Fatal("there is a warning while two members would have a free stream")
		}
		openWatchStreams(ctx, t, cli.ActiveConnection(), 1)
		time.Sleep(3 * time.Second) // Asking for the warnings would wake the policy.
		if !strings.Contains(a.output(), "so further streams wait if one member is lost") || !warns() {
			t.Errorf("the client does not warn:\n%s", a.output())
		}
	})
}

// The shared endpoint has a connection of its own, which is no fourth member.
func TestClientBehindOneEndpointWarnsOfTheStreamLimitInTime(t *testing.T) {
	t.Parallel()
	for _, topology := range []cluster.Topology{cluster.DNS, cluster.Balancer} {
		t.Run(string(topology), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				const limit = 20
				a := startIncidentApp(t, start(t, cluster.Config{Topology: topology, EtcdFlags: limitOf(limit)}), throughLibrary, slog.LevelInfo)
				time.Sleep(5 * time.Second)
				conn := a.cli.ActiveConnection()
				openWatchStreams(t.Context(), t, conn, 2*(limit-spareStreams)-1)
				time.Sleep(5 * time.Second)
				expectCount(t, "warnings", strings.Count(a.output(), "stream_limit"), 0)
				openWatchStreams(t.Context(), t, conn, 1)
				eventually(t, 5*time.Second, "the client warns", func() bool { return strings.Contains(a.output(), "wait if one member is lost") })
			})
		})
	}
}

func startWithLimitOf(t *testing.T, streams int) *cluster.Cluster {
	return start(t, cluster.Config{EtcdFlags: limitOf(streams)})
}

// countEvents opens a watch of "key" without waiting for its stream.
func countEvents(ctx context.Context, cli *clientv3.Client, events *atomic.Int64) {
	go func() {
		for r := range cli.Watch(ctx, "key", clientv3.WithRev(1)) {
			events.Add(int64(len(r.Events)))
		}
	}()
}

func putWithin5s(ctx context.Context, cli *clientv3.Client) error {
	return within(ctx, 5*time.Second, func(ctx context.Context) error { return errorOf(cli.Put(ctx, "key", "")) })
}

// The watches would just fit into two connections, and each partition moves a part of them.
func TestMovingWatchesFillNoConnection(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const limit, watches, faults, rtt = 25, 49, 15, 80 * time.Millisecond
		c := startWithLimitOf(t, limit)
		cfg := grpcGatewayStart(t, c).plainConfig()
		writer := newOfficialClient(t, cfg)
		var events atomic.Int64
		for range watches {
			countEvents(t.Context(), newOfficialClient(t, cfg), &events)
		}
		setPeerRTT(t, c, rtt)
		for i := range faults {
			heal := injectFault(t, fault.Cut, c, c.Members()[i%3])
			time.Sleep(20 * time.Second)
			if err := putWithin5s(t.Context(), writer); err != nil {
				t.Fatalf("in fault %d, a write has failed: %v", i+1, err)
			}
			heal()
			setPeerRTT(t, c, rtt)
			time.Sleep(time.Minute)
			if err := putWithin5s(t.Context(), writer); err != nil {
				t.Fatalf("a minute after fault %d, a write has failed: %v", i+1, err)
			}
		}
		time.Sleep(2 * time.Second)
		expectCount(t, "events", int(events.Load()), watches*2*faults)
	})
}

func TestWritesWorkWhileStreamsWaitForRoom(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const limit, count = 100, 200
		var gate connectionGate
		g := gate.startGateway(t, startWithLimitOf(t, limit))
		gate.isClosed.Store(true)
		var clients []*clientv3.Client
		var events atomic.Int64
		for i := range count {
			if i == limit/2 {
				time.Sleep(5 * time.Second) // The gateway gives up on further connections, so the later streams keep their order.
			}
			cli := newOfficialClient(t, g.plainConfig())
			clients = append(clients, cli)
			countEvents(t.Context(), cli, &events)
			must(t, within(t.Context(), 5*time.Second, func(ctx context.Context) error {
				lease, err := cli.Grant(ctx, 60)
				if err != nil {
					return fmt.Errorf("the grant of client %d has failed: %w", len(clients), err)
				}
				return errorOf(concurrency.NewSession(cli, concurrency.WithLease(lease.ID)))
			}))
		}
		time.Sleep(5 * time.Second)
		expectCount(t, "lines about a full connection", strings.Count(g.Output(), "so further streams wait unless"), 1)
		time.Sleep(15 * time.Second)
		var writing errgroup.Group
		for _, cli := range clients {
			writing.Go(func() error { return putWithin5s(t.Context(), cli) })
		}
		must(t, writing.Wait())
		lease, err := clients[0].Grant(t.Context(), 60)
		must(t, err)
		must(t, errorOf(clients[0].KeepAliveOnce(harnessContext(t, 5*time.Second), lease.ID)))
		g.await("/health", "so further streams wait unless", 1)
		g.await("/metrics", `quorumwise_gateway_unprotected{cause="stream_limit"} 1`, 1)
		expectCount(t, "lines that blame the network", strings.Count(g.Output(), "connection_replaced"), 0)

		// The streams of the later clients have waited, and get the room of the earlier ones.
		time.Sleep(time.Second)
		served := events.Load() / count
		for _, cli := range clients[:count/2] {
			cli.Close()
		}
		time.Sleep(time.Second)
		if all := events.Load() / count; served == count || all != count {
			t.Errorf("%d of %d watches have had their events at first, and %d after others have ended", served, count, all)
		}
	})
}

func TestLibraryKeepsStreamsForWritesWithoutTLS(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const limit = 10
		a := startIncidentApp(t, startWithLimitOf(t, limit), throughLibrary, slog.LevelInfo)
		time.Sleep(time.Second)
		var opening sync.WaitGroup
		defer opening.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for range 3 * limit {
			opening.Go(func() { _, _ = pb.NewWatchClient(a.cli.ActiveConnection()).Watch(ctx) }) // The last ones wait for room.
		}
		time.Sleep(3 * time.Second)
		must(t, putWithin5s(ctx, a.cli))
		if !a.warns(client.CauseStreamLimit) {
			t.Errorf("the client does not warn:\n%s", a.output())
		}
	})
}

// A member that has caught up by snapshot reports an old term, so its word that a lease is gone would be doubted.
func TestGoneLeaseCostsNoKeepaliveStreamItsRoom(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const limit, goneLease = 8, 7
		c := start(t, cluster.Config{EtcdFlags: []string{"--snapshot-count=100", "--snapshot-catchup-entries=10", fmt.Sprint("--max-concurrent-streams=", limit)}})
		var gate connectionGate
		conn := rawDial(t, gate.startGateway(t, c).address, nil)
		lease := grantLease(t, conn)
		catchUpBySnapshot(t, c, func() {})
		time.Sleep(10 * time.Second)
		gate.isClosed.Store(true)
		ctx := harnessContext(t, time.Minute)
		var streams []pb.Lease_LeaseKeepAliveClient
		for range 3 * (limit - spareStreams) {
			stream, err := pb.NewLeaseClient(conn).LeaseKeepAlive(ctx)
			must(t, err)
			must(t, stream.Send(&pb.LeaseKeepAliveRequest{ID: lease}))
			must(t, errorOf(stream.Recv()))
			streams = append(streams, stream)
		}
		for range limit {
			must(t, errorOf(pb.NewWatchClient(conn).Watch(ctx))) // These wait for room.
		}
		time.Sleep(time.Second)
		for _, stream := range streams {
			must(t, stream.Send(&pb.LeaseKeepAliveRequest{ID: goneLease}))
			must(t, errorOf(stream.Recv()))
		}
	})
}

// Each call is a stream. With a deadline, gRPC queues them. Without one, they count as lasting.
func TestBurstOfSingleRenewalsPassesALowLimitOfStreams(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const limit, calls, timeout = 10, 500, 2 * time.Second
		c := startWithLimitOf(t, limit)
		cli := newOfficialClient(t, grpcGatewayStart(t, c).plainConfig())
		lease, err := cli.Grant(t.Context(), 60)
		must(t, err)
		setAllClientFaults(t, c, cluster.Fault{Delay: 5 * time.Millisecond})
		renewAll := func(ctx context.Context) error {
			var renewing errgroup.Group
			for range calls {
				renewing.Go(func() error { return errorOf(cli.KeepAliveOnce(ctx, lease.ID)) })
			}
			return renewing.Wait()
		}
		must(t, within(t.Context(), timeout, renewAll))
		withoutDeadline, cancel := context.WithCancel(t.Context())
		defer time.AfterFunc(timeout, cancel).Stop()
		must(t, renewAll(withoutDeadline))
	})
}
