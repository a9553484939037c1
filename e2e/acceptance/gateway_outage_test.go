//go:build acceptance

package acceptance

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// These user agents make a raw connection pose as another client. The tests in e2e/programs run the real ones.
const javaAgent, pythonAgent = "app grpc-java-netty/1.70.0", "grpc-python/1.51.1"

// restartAllAfter kills all members, and returns when they are ready again.
func restartAllAfter(t *testing.T, c *cluster.Cluster, outage time.Duration) {
	fault.KillAll(c)
	time.Sleep(outage)
	must(t, fault.StartAll(harnessContext(t, setupTimeout), c))
}

func TestSessionsBehindTheGatewayOutlastAnOutage(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const count, ttl, outage = 80, time.Minute, 35 * time.Second
		c := start(t, cluster.Config{})
		g := grpcGatewayStart(t, c)
		var sessions []*concurrency.Session
		for range count {
			session, err := concurrency.NewSession(newOfficialClient(t, g.plainConfig()))
			must(t, err)
			sessions = append(sessions, session)
			time.Sleep(ttl / 3 / count) // The outage meets every phase of the renewals.
		}

		restartAllAfter(t, c, outage)
		time.Sleep(ttl)
		lost := 0
		for _, session := range sessions {
			if session.Ctx().Err() != nil {
				lost++
			}
		}
		if lost > 0 {
			t.Errorf("%d of %d sessions are lost", lost, count)
		}
	})
}

// A client that had lost its connection would be in gRPC's backoff, which grows to two minutes.
func TestClientsOfTheGatewayReturnAsSoonAsEtcdDoes(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const outage, limit = 10 * time.Minute, 2 * time.Second
		c := start(t, cluster.Config{})
		g, ctx := grpcGatewayStart(t, c), harnessContext(t, 2*outage)
		var calls errgroup.Group
		returned := make(chan struct{})
		for i := range 20 {
			cli, key := newOfficialClient(t, g.plainConfig()), fmt.Sprint(i)
			events := cli.Watch(ctx, key, clientv3.WithCreatedNotify())
			<-events
			calls.Go(func() error {
				<-returned
				if _, err := cli.Put(ctx, key, ""); err != nil {
					return err
				}
				if r := <-events; len(r.Events) != 1 {
					return fmt.Errorf("the watch got %v (%v), want one event", r.Events, r.Err())
				}
				return nil
			})
		}

		restartAllAfter(t, c, outage)
		began := time.Now()
		close(returned)
		must(t, calls.Wait())
		took := time.Since(began)
		t.Logf("the last client worked %v after the members", took)
		if took > limit {
			t.Errorf("want at most %v", limit)
		}
	})
}

// A stream can borrow only the token of a login on its own connection, so the client has to keep that in the outage.
func TestWatchMovesWithALoginFromAfterAnOutage(t *testing.T) {
	t.Parallel()
	for name, agent := range map[string]string{"clientv3": "", "Java": javaAgent} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				const limit = time.Second
				c := startWithTokens(t, jwtTokens)
				conn := rawDial(t, grpcGatewayStart(t, c).address, nil, grpc.WithUserAgent(agent))
				first := logInOnce(t, conn, headerToken, cluster.AppUser, cluster.AppPassword)
				if agent == "" {
					first.ctx = asClientv3(first.ctx)
				}
				watch := first.openWatch("key")
				watch.expectCreated(0)

				restartAllAfter(t, c, 10*time.Second)
				time.Sleep(2 * tokenLifetime)
				second := logInOnce(t, conn, headerToken, cluster.AppUser, cluster.AppPassword)
				memberOfWatch := func() uint64 {
					must(t, second.put("key"))
					return watch.next().Header.MemberId
				}
				var member *cluster.Member
				for member == nil || member.ID() != memberOfWatch() { // The new token also lets the stream be rebalanced.
					member = asFollower(t, c, memberOfWatch())
					time.Sleep(3 * time.Second)
				}
				injectFault(t, fault.Cut, c, member)
				began := time.Now()
				must(t, second.put("key"))
				err := watch.awaitEvent()
				took := time.Since(began)
				t.Logf("the watch was silent for %v", took)
				if err != nil || took > limit {
					t.Errorf("got %v, want an event within %v", err, limit)
				}
			})
		})
	}
}

// asClientv3 adds the header by which the gateway knows the official client.
func asClientv3(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, rpctypes.MetadataClientAPIVersionKey, "3.7")
}

// A client resumes after the last revision that it has been told. In a restored cluster, our progress lies in the future.
func TestQuietWatchIsToldNoProgressInAnOutage(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		agent        string
		gatewayStops bool
	}{
		"the outage ends it": {pythonAgent, false}, "the restore ends it": {javaAgent, false}, "a stop ends it": {javaAgent, true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c, ctx := start(t, cluster.Config{}), harnessContext(t, 2*time.Minute)
				g, w := grpcGatewayStart(t, c), &watchTest{T: t, admin: leaderOf(t, c).Client()}
				watch := openRawWatchWith(ctx, t, rawDial(t, g.address, nil, grpc.WithUserAgent(tt.agent)), &pb.WatchCreateRequest{Key: []byte("quiet")})
				watch.expectCreated(0)
				w.put("quiet", "")
				must(t, watch.awaitEvent())
				snapshot, err := c.Snapshot(ctx)
				must(t, err)
				w.put("other", "")
				time.Sleep(watchProgressAge + time.Second)

				fault.KillAll(c)
				time.Sleep(8 * time.Second)
				if tt.gatewayStops {
					g.Stop(setupTimeout)
				}
				must(t, c.Restore(ctx, snapshot, cluster.RestoreOptions{}))
				if r, err := watch.Recv(); status.Code(err) != codes.Unavailable {
					t.Errorf("got %v (%v), want only the end of the stream, with Unavailable", r, err)
				}
			})
		})
	}
}

// TestGatewayStreamsEndWhileAllMembersAreDown covers the other clients.
func TestStreamsOfJavaAndClientv3WaitWhileAllMembersAreDown(t *testing.T) {
	t.Parallel()
	for _, outage := range []time.Duration{8 * time.Second, 12 * time.Second, 20 * time.Second, 40 * time.Second} {
		t.Run(outage.String(), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c, ctx := start(t, cluster.Config{}), harnessContext(t, 2*time.Minute)
				g := grpcGatewayStart(t, c)
				java, other := rawDial(t, g.address, nil, grpc.WithUserAgent(javaAgent)), rawDial(t, g.address, nil)
				watch := watchOpener(&pb.WatchCreateRequest{Key: []byte("key"), StartRevision: 1})
				lease := clientWithToken(t, java, headerToken, "").newLease()
				must(t, lease.renew())
				var waiting errgroup.Group
				startWatches := func() {
					waiting.Go(func() error { return watch.receiveAtMost(ctx, java, 2) })
					waiting.Go(func() error { return watch.receiveAtMost(asClientv3(ctx), other, 2) })
				}
				startWatches()
				needingLeader := make(chan error, 1)
				go func() { needingLeader <- watch.receiveAtMost(clientv3.WithRequireLeader(ctx), java, 2) }()
				time.Sleep(time.Second)

				fault.KillAll(c)
				end := time.After(outage)
				time.Sleep(7 * time.Second)
				if len(needingLeader) == 0 || status.Code(<-needingLeader) != codes.Unavailable {
					t.Error("an established Java watch that requires a leader has not ended with Unavailable")
				}
				go func() { needingLeader <- watch.receiveAtMost(clientv3.WithRequireLeader(ctx), java, 1) }()
				startWatches()
				waiting.Go(lease.renew)
				waiting.Go(lease.renewOnNewStream)
				waiting.Go(func() error { return keepAliveOpener(lease.id).receiveAtMost(asClientv3(ctx), other, 1) })
				<-end
				if len(needingLeader) > 0 {
					t.Errorf("a new Java watch that requires a leader has ended with %v", <-needingLeader)
				}

				must(t, fault.StartAll(ctx, c))
				must(t, rawPut(ctx, java, "key"))
				must(t, waiting.Wait())
			})
		})
	}
}

func TestGatewayReportsAnOutageWhileLocksAndWritesWait(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		g, ctx := grpcGatewayStart(t, c), harnessContext(t, time.Minute)
		conn := rawDial(t, g.address, nil, grpc.WithUserAgent(javaAgent))
		locks := v3lockpb.NewLockClient(conn)
		held, err := locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("lock"), Lease: grantLease(t, conn)})
		must(t, err)
		queued := &v3lockpb.LockRequest{Name: []byte("lock"), Lease: grantLease(t, conn)}
		var waiting errgroup.Group
		waiting.Go(func() error { return errorOf(locks.Lock(ctx, queued)) })
		time.Sleep(time.Second)

		fault.KillAll(c)
		time.Sleep(8 * time.Second)
		waiting.Go(func() error { return rawPut(ctx, conn, "key") })
		if _, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{}); status.Code(err) != codes.Unavailable {
			t.Errorf("a health check got %v, want Unavailable", err)
		}
		if code, _, err := getPageWithStatus("http://" + g.metrics + "/health"); code != http.StatusServiceUnavailable {
			t.Errorf("/health has status %d (%v), want 503", code, err)
		}
		if err := rawPut(t.Context(), conn, "key"); status.Code(err) != codes.Unavailable {
			t.Errorf("a call without a deadline got %v, want Unavailable", err)
		}

		must(t, fault.StartAll(ctx, c))
		must(t, errorOf(locks.Unlock(ctx, &v3lockpb.UnlockRequest{Key: held.Key})))
		must(t, waiting.Wait())
		if got, err := leaderOf(t, c).Client().Get(ctx, "key"); err != nil || got.Count != 1 || got.Kvs[0].Version != 1 {
			t.Errorf("got %v (%v), want only the waiting write applied, and once", got, err)
		}
	})
}

func TestGatewayAnswersJSONWhileAllMembersAreDown(t *testing.T) {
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
