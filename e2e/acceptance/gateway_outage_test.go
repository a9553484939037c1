//go:build acceptance

package acceptance

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// countingDial is like [rawDial], and counts the attempts to connect.
func countingDial(t *testing.T, address string, config *tls.Config) (*grpc.ClientConn, *atomic.Int32) {
	transport, dials := insecure.NewCredentials(), new(atomic.Int32)
	if config != nil {
		transport = credentials.NewTLS(config)
	}
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(transport),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			dials.Add(1)
			return dialTCP(ctx, address)
		}))
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn, dials
}

// Dubbo lists its providers again only after its channel has failed. jetcd 0.7.3 and clientv3's KeepAliveOnce open a stream
// again at once, and expect that one to wait for a connection.
func TestGatewayLooksCrashedWhileAllMembersAreDown(t *testing.T) {
	t.Parallel()
	for name, offer := range map[string][]string{"plain": nil, "TLS": {"h2"}, "TLS shared with HTTP": {"h2", "http/1.1"}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				const outage, limit = 12 * time.Second, 7 * time.Second
				const maxDials = 6 // The first connection, and gRPC's backoff in the second half of the outage.
				var front gatewayTLS
				if offer != nil {
					front = newGatewayTLS(t)
					front.anonymous.ServerName = "127.0.0.1"
					front.anonymous.NextProtos = offer
				}
				c := start(t, cluster.Config{})
				g, ctx := grpcGatewayStart(t, c, front.serverFlags...), harnessContext(t, time.Minute)
				conn, dials := countingDial(t, g.address, front.anonymous)
				locks := v3lockpb.NewLockClient(conn)
				held, err := locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("lock"), Lease: grantLease(t, conn)})
				must(t, err)
				lease := grantLease(t, conn)
				var waiting errgroup.Group
				waiting.Go(func() error {
					return errorOf(locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("lock"), Lease: lease}))
				})
				time.Sleep(time.Second)

				fault.KillAll(c)
				began := time.Now()
				time.Sleep(4 * time.Second)
				waiting.Go(func() error { return rawPut(ctx, conn, "key") })
				idle := rawDial(t, g.address, front.anonymous)
				idle.Connect() // With TLS, the gateway is still waiting for its first request when it refuses clients.
				for _, which := range []string{"waiting", "new"} {
					if err := keepAliveOpener(lease).receiveAtMost(ctx, conn, 1); status.Code(err) != codes.Unavailable || time.Since(began) > limit {
						t.Errorf("a %s stream has ended with %v after %v, want Unavailable within %v", which, err, time.Since(began), limit)
					}
				}
				waiting.Go(func() error {
					return errorOf(pb.NewKVClient(idle).Put(ctx, &pb.PutRequest{Key: []byte("key")}, grpc.WaitForReady(true)))
				})
				waiting.Go(func() error {
					stream, err := pb.NewWatchClient(conn).Watch(ctx, grpc.WaitForReady(true))
					if err != nil {
						return err
					}
					_ = stream.Send(createRequest("key")) // Recv reports a failure.
					return errorOf(stream.Recv())
				})
				time.Sleep(outage - time.Since(began))
				if state := conn.GetState(); state != connectivity.TransientFailure || dials.Load() > maxDials {
					t.Errorf("the channel is %v after %d dials, want a failure and at most %d", state, dials.Load(), maxDials)
				}

				must(t, fault.StartAll(ctx, c))
				must(t, errorOf(locks.Unlock(ctx, &v3lockpb.UnlockRequest{Key: held.Key}, grpc.WaitForReady(true))))
				must(t, waiting.Wait())
				if got, err := leaderOf(t, c).Client().Get(ctx, "key"); err != nil || got.Count != 1 || got.Kvs[0].Version != 2 {
					t.Errorf("got %v (%v), want each of the two writes applied once", got, err)
				}
				for _, line := range []string{"refusing gRPC clients", "accepting gRPC clients again"} {
					if n := strings.Count(g.Output(), line); n != 1 {
						t.Errorf("%q is logged %d times, want once", line, n)
					}
				}
			})
		})
	}
}

func TestGatewayAnswersJSONWhileItRefusesGRPC(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c, front := start(t, cluster.Config{Members: 1}), newGatewayTLS(t)
		g := grpcGatewayStart(t, c, front.serverFlags...)
		expect := func(want int, offer ...string) {
			config := front.anonymous.Clone()
			config.ServerName, config.NextProtos = "127.0.0.1", offer
			transport := &http.Transport{ForceAttemptHTTP2: true, DialTLSContext: func(ctx context.Context, _, address string) (net.Conn, error) {
				conn, err := dialTCP(ctx, address)
				return tls.Client(conn, config), err
			}}
			defer transport.CloseIdleConnections()
			response := alpnClient{t, g.address, transport}.send(http.MethodPost, "/v3/kv/put", "application/json", []byte(jsonKey))
			if body, err := io.ReadAll(response.Body); response.StatusCode != want || err != nil {
				t.Errorf("with %v: got %s %s (%v), want status %d", offer, response.Status, body, err, want)
			}
		}
		expect(http.StatusOK, "h2")
		fault.KillAll(c)
		time.Sleep(8 * time.Second)
		for _, offer := range [][]string{{"http/1.1"}, {"h2"}, {"h2", "http/1.1"}} {
			expect(http.StatusServiceUnavailable, offer...)
		}
	})
}

// Its client would otherwise resume the watch from its last event, whose revision may be compacted.
func TestQuietWatchGetsItsProgressBeforeAnOutageEndsIt(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		w := &watchTest{T: t, admin: leaderOf(t, c).Client()}
		watch := openRawWatchWith(t.Context(), t, rawDial(t, grpcGatewayStart(t, c).address, nil), &pb.WatchCreateRequest{Key: []byte("quiet")})
		watch.expectCreated(0)
		revision := w.put("other", "")
		time.Sleep(watchProgressAge + time.Second)

		fault.KillAll(c)
		if r, err := watch.Recv(); r.GetHeader().GetRevision() != revision {
			t.Errorf("got %v (%v), want a notification of revision %d", r, err, revision)
		}
		if _, err := watch.Recv(); status.Code(err) != codes.Unavailable {
			t.Errorf("the stream has ended with %v, want Unavailable", err)
		}
	})
}
