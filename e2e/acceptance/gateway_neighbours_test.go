//go:build acceptance

package acceptance

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// The clients of a gateway share its connections to the members. These tests check that none pays for another.

// Only a real kernel shows that the bytes of a given-up write are stuck, so this test is not simulated.
func TestGRPCGatewayKeepsOtherCallsWhenAClientGivesUpAPut(t *testing.T) {
	t.Parallel()
	const outage, patience = 2 * time.Second, 300 * time.Millisecond
	c := start(t, cluster.Config{Network: hostsNetwork(t)})
	g := grpcGatewayStart(t, c)
	impatient, neighbour := newOfficialClient(t, g.plainConfig()), newOfficialClient(t, g.plainConfig())
	session, err := concurrency.NewSession(neighbour)
	must(t, err)
	defer session.Close()
	ctx := harnessContext(t, setupTimeout)
	// The leader comes last, so that the writes are sent before the gateway suspects it.
	members := append(followersOf(t, c), leaderOf(t, c))
	_, err = impatient.Put(ctx, "given up", "")
	must(t, err)

	setClientFaults(t, c, members, cluster.Fault{Drop: true})
	began := time.Now()
	var calling sync.WaitGroup
	defer calling.Wait()
	for name, call := range map[string]func() error{
		"Put":  func() error { _, err := neighbour.Put(ctx, "kept", ""); return err },
		"Lock": func() error { return concurrency.NewMutex(session, "lock").Lock(ctx) },
	} {
		calling.Go(func() {
			err := call()
			if t.Logf("the neighbour's %s has returned after %v", name, time.Since(began)); err != nil {
				t.Errorf("the neighbour's %s has failed: %v", name, err)
			}
		})
	}
	if _, err := impatient.Put(harnessContext(t, patience), "given up", ""); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the impatient client got %v, want its own timeout", err)
	}
	time.Sleep(outage - time.Since(began))
	setClientFaults(t, c, members, cluster.Fault{})
}

func setClientFaults(t *testing.T, c *cluster.Cluster, members []*cluster.Member, f cluster.Fault) {
	t.Helper()
	for _, m := range members {
		must(t, c.SetClientFault(m, f))
	}
}

// megabytesSentByEtcd returns the size of all responses so far. Simulated members share one counter in this process.
func megabytesSentByEtcd(t *testing.T, c *cluster.Cluster) float64 {
	t.Helper()
	const metric = "etcd_network_client_grpc_sent_bytes_total"
	if bubble == nil {
		return float64(sumOfMetric(t, c, metric)) / 1e6
	}
	families, err := prometheus.DefaultGatherer.Gather()
	must(t, err)
	for _, family := range families {
		if family.GetName() == metric {
			return family.GetMetric()[0].GetCounter().GetValue() / 1e6
		}
	}
	t.Fatalf("etcd has no metric %s", metric)
	return 0
}

func sumOfMetric(t *testing.T, c *cluster.Cluster, name string) (sum int) {
	t.Helper()
	for _, value := range pickerMetric(t, c, name) {
		sum += value
	}
	return sum
}

// unreadWatches are streams with one watch each, whose client reads nothing after their creation.
type unreadWatches struct {
	streams []rawWatch
	owed    []int64 // The revisions of their events.
}

// openUnreadWatches gives the streams the smallest window, so that the client itself holds next to nothing.
func openUnreadWatches(t *testing.T, address string, streams int) *unreadWatches {
	t.Helper()
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy(),
		grpc.WithStaticStreamWindowSize(64<<10), grpc.WithStaticConnWindowSize(16<<20))
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	u := &unreadWatches{}
	for range streams {
		stream := openRawWatch(t, conn, &pb.WatchCreateRequest{Key: []byte("busy")})
		stream.expectCreated(0)
		u.streams = append(u.streams, stream)
	}
	return u
}

// write causes events, and gives each of them the time to travel as far as it can.
func (u *unreadWatches) write(t *testing.T, c *cluster.Cluster, events, valueBytes int) {
	t.Helper()
	writer := leaderOf(t, c).Client()
	for range events {
		put, err := writer.Put(t.Context(), "busy", strings.Repeat("x", valueBytes))
		must(t, err)
		u.owed = append(u.owed, put.Header.Revision)
		time.Sleep(20 * time.Millisecond)
	}
	time.Sleep(time.Second)
}

func (u *unreadWatches) expectAllEvents() {
	for _, stream := range u.streams {
		stream.expectEvents(map[int64][]int64{0: slices.Clone(u.owed)})
	}
}

func TestGRPCGatewayHasNothingResentForAClientThatStopsReading(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const (
			streams, events, valueBytes = 12, 80, 50_000
			maxMegabytes                = 0.5 // Checks are answered meanwhile.
		)
		c := start(t, cluster.Config{})
		unread := openUnreadWatches(t, grpcGatewayStart(t, c).address, streams)
		unread.write(t, c, events, valueBytes)

		before := megabytesSentByEtcd(t, c)
		for _, follower := range followersOf(t, c) {
			must(t, follower.Etcd().Freeze())
			time.Sleep(time.Second)
			must(t, follower.Etcd().Thaw())
			time.Sleep(3 * time.Second)
		}
		resent := megabytesSentByEtcd(t, c) - before
		if t.Logf("etcd has sent %.1f MB for %d streams that are not read", resent, streams); resent > maxMegabytes {
			t.Errorf("want at most %.1f MB", maxMegabytes)
		}
		unread.expectAllEvents()
	})
}

// What etcd has sent and the client has not read is in the gateway, or on its way there.
func TestGRPCGatewayLimitsTheBytesOfAStreamThatIsNotRead(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const (
			streams, events, valueBytes = 2, 30, 500_000
			// etcd and the gateway each have two responses in hand that they cannot send, and the windows take another.
			maxMegabytes = 4.5
		)
		c := start(t, cluster.Config{Members: 1})
		// gRPC widens a dynamic window only on a path with latency.
		must(t, c.SetClientFault(c.Members()[0], cluster.Fault{Delay: 20 * time.Millisecond}))
		unread := openUnreadWatches(t, grpcGatewayStart(t, c).address, streams)
		before := megabytesSentByEtcd(t, c)
		unread.write(t, c, events, valueBytes)
		held := (megabytesSentByEtcd(t, c) - before) / streams
		if t.Logf("etcd has sent %.1f MB for each stream that is not read", held); held > maxMegabytes {
			t.Errorf("want at most %.1f MB", maxMegabytes)
		}
		unread.expectAllEvents()
	})
}

// The progress replies of the slow streams wait behind their events, and are old when the gateway reads them.
func TestSlowReadersCostNoOtherClientItsQuietWatch(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const slowStreams, writes, writesKept, interval = 60, 160, 40, 250 * time.Millisecond
		c := start(t, cluster.Config{})
		g := grpcGatewayStart(t, c)
		w := watchOnFollower(t, c, newOfficialClient(t, g.plainConfig()), clientv3.WithPrefix())
		conn, err := grpc.NewClient(g.address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(1<<16))
		must(t, err)
		defer conn.Close()
		for i := range time.Duration(slowStreams) {
			slow := openRawWatchWith(t.Context(), t, conn, &pb.WatchCreateRequest{Key: []byte("busy")})
			go func() {
				for slow.awaitEvent() == nil && clock.Sleep(t.Context(), 2*interval+i*5*time.Millisecond) {
				}
			}()
		}
		var revision int64
		for range writes {
			revision = w.put("busy", strings.Repeat("x", 64<<10))
			time.Sleep(interval)
		}
		_, err = w.admin.Compact(t.Context(), revision-writesKept)
		must(t, err)

		w.follower.Etcd().Kill()
		w.mustDeliver(w.events, "quiet")
	})
}

// A read leaves its member when the connection is silent, and a partitioned member still answers health checks.
func TestHealthChecksOfOthersHoldNoReadAtAPartitionedMember(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		g := grpcGatewayStart(t, c)
		cli, health := newOfficialClient(t, g.plainConfig()), healthpb.NewHealthClient(rawDial(t, g.address, nil))
		var running sync.WaitGroup
		defer running.Wait()
		running.Go(func() {
			for range 4 * 12 {
				if _, err := health.Check(t.Context(), &healthpb.HealthCheckRequest{}); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Second / 12)
			}
		})
		time.Sleep(time.Second)
		must(t, c.SetPeerFault(followersOf(t, c)[0], cluster.Fault{Drop: true}))
		for range 15 {
			running.Go(func() {
				if _, err := cli.Get(harnessContext(t, 2*time.Second), "key", clientv3.WithPrefix()); err != nil {
					t.Errorf("a list has failed: %v", err)
				}
			})
		}
	})
}
