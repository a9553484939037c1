//go:build acceptance

package acceptance

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// agedWatchLeavesACutOffFollower lets a watch of clientv3 behind the gateway outlive its token, and then cuts off its member.
func agedWatchLeavesACutOffFollower(t *testing.T, c *cluster.Cluster, beforeTheCut func(*watchTest)) {
	const limit = 1500 * time.Millisecond
	w := watchOnFollower(t, c, newOfficialClient(t, gatewayClientConfig(t, c)))
	w.mustDeliver(w.events, "quiet") // Before its first event, clientv3 itself resumes a watch one revision too early.
	time.Sleep(pastTokenLifetime)
	beforeTheCut(w)
	w.put("quiet", "before")
	w.follower = asFollower(t, c, w.nextNews(w.events).Header.GetMemberId())
	w.admin = leaderOf(t, c).Client()
	time.Sleep(time.Second)

	w.partition()
	cut := time.Now()
	w.expectEvent(w.events, w.put("quiet", "after"))
	silence := time.Since(cut)
	if t.Logf("the watch was silent for %v", silence); silence >= limit {
		t.Errorf("want less than %v", limit)
	}
}

func TestAgedWatchOfAClientThatHasLoggedInAgainLeavesACutOffFollower(t *testing.T) {
	simulateWithEachTokenKind(t, func(t *testing.T, c *cluster.Cluster) {
		agedWatchLeavesACutOffFollower(t, c, func(w *watchTest) {
			_, err := w.app.Get(harnessContext(t, setupTimeout), "key") // clientv3 logs in if this is refused.
			must(t, err)
			time.Sleep(5 * time.Second)
		})
	})
}

func TestAgedWatchOfAClientThatOnlyWatchesLeavesACutOffFollower(t *testing.T) {
	simulateWithEachTokenKind(t, func(t *testing.T, c *cluster.Cluster) {
		agedWatchLeavesACutOffFollower(t, c, func(*watchTest) {})
	})
}

// failures has the first error of each of some clients, or nil.
type failures []error

func (f failures) count() int {
	return len(slices.DeleteFunc(slices.Clone(f), func(err error) bool { return err == nil }))
}

// expectNone logs how many clients have failed, and wants none.
func (f failures) expectNone(t *testing.T, what string) {
	t.Helper()
	if t.Logf("%s: %d of %d have failed", what, f.count(), len(f)); f.count() > 0 {
		t.Errorf("%s: want no failure, got %v", what, cmp.Or(f...))
	}
}

func TestAgedWatchesOfClientsThatLogInOnceOutlastAStall(t *testing.T) {
	simulateWithEachTokenKind(t, func(t *testing.T, c *cluster.Cluster) {
		const clients, stall = 6, 7 * time.Second
		addresses := slices.Concat(slices.Repeat([]string{grpcGatewayStart(t, c).address}, clients), slices.Repeat(directAddresses(c), 2))
		var watches []rawWatch
		var members []uint64
		for _, client := range logInAtEach(t, headerToken, addresses) {
			watch := client.openWatch("quiet")
			watches, members = append(watches, watch), append(members, watch.expectCreated(0))
		}
		follower := asFollower(t, c, members[0])
		time.Sleep(pastTokenLifetime)

		must(t, follower.Etcd().Freeze())
		time.Sleep(stall)
		must(t, follower.Etcd().Thaw())
		time.Sleep(2 * time.Second)
		_, err := leaderOf(t, c).Client().Put(t.Context(), "quiet", "")
		must(t, err)
		var ended failures
		for _, watch := range watches {
			ended = append(ended, watch.awaitEvent())
		}
		ended[:clients].expectNone(t, "streams through the gateway")
		ended[clients:].expectNone(t, "direct streams")
	})
}

// routine is one call of each of some clients, which they repeat.
type routine struct {
	calls  []func() error
	failed failures
}

func (r *routine) add(call func() error) {
	r.calls, r.failed = append(r.calls, call), append(r.failed, nil)
}

func putsOf(clients []onceClient) *routine {
	r := &routine{}
	for _, client := range clients {
		r.add(func() error { return client.put("key") })
	}
	return r
}

// renewalsOf returns two ways to renew one lease per client. An open stream stays at its member, and a new one can go to any.
func renewalsOf(clients []onceClient) (onOneStream, onNewStreams *routine) {
	onOneStream, onNewStreams = &routine{}, &routine{}
	for _, client := range clients {
		lease := client.newLease()
		onOneStream.add(lease.renew)
		onNewStreams.add(lease.renewOnNewStream)
	}
	return onOneStream, onNewStreams
}

// repeatFor makes all calls every two seconds.
func repeatFor(length time.Duration, routines ...*routine) {
	for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(2 * time.Second) {
		for _, r := range routines {
			for i, call := range r.calls {
				r.failed[i] = cmp.Or(r.failed[i], call())
			}
		}
	}
}

// Each client makes one kind of call, so that the other kind does not keep its token alive.
func TestTokenInUseOutlivesALeaderChangeInEitherHeader(t *testing.T) {
	t.Parallel()
	for _, header := range []tokenHeader{headerToken, headerAuthorization} {
		t.Run(string(header), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				const clients = 3
				c := startWithTokens(t, simpleTokens)
				addresses := slices.Concat(slices.Repeat([]string{grpcGatewayStart(t, c).address}, clients), directAddresses(c))
				puts := putsOf(logInAtEach(t, header, addresses))
				renewals, reopened := renewalsOf(logInAtEach(t, header, addresses))
				repeatFor(pastTokenLifetime, puts, renewals)
				must(t, c.Transfer(t.Context(), followersOf(t, c)[0]))
				repeatFor(10*time.Second, puts, renewals, reopened)
				puts.failed[:clients].expectNone(t, "writers through the gateway")
				renewals.failed[:clients].expectNone(t, "renewers through the gateway")
				reopened.failed[:clients].expectNone(t, "renewers with new streams through the gateway")
				slices.Concat(puts.failed[clients:], renewals.failed[clients:], reopened.failed[clients:]).expectNone(t, "direct clients")
			})
		})
	}
}

// restartAFollower returns a member that has forgotten all simple tokens.
func restartAFollower(t *testing.T, c *cluster.Cluster) *cluster.Member {
	follower := followersOf(t, c)[0]
	follower.Etcd().Kill()
	must(t, follower.Start())
	must(t, follower.Ready(harnessContext(t, setupTimeout)))
	return follower
}

// The other members must still know the tokens one lifetime after the leader change.
func TestClientsThatLogInOnceOutlastARestartedLeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const clients = 6
		c := startWithTokens(t, simpleTokens)
		addresses := slices.Concat(slices.Repeat([]string{grpcGatewayStart(t, c).address}, clients), slices.Repeat(directAddresses(c), 2))
		all := logInAtEach(t, headerToken, addresses)
		puts := putsOf(all)
		renewals, reopened := renewalsOf(all)
		repeatFor(2*time.Second, puts, renewals)

		follower := restartAFollower(t, c)
		repeatFor(6*time.Second, puts, renewals, reopened)
		must(t, c.Transfer(t.Context(), follower))
		repeatFor(pastTokenLifetime, puts, renewals, reopened)

		puts.failed[:clients].expectNone(t, "writers through the gateway")
		renewals.failed[:clients].expectNone(t, "renewers through the gateway")
		reopened.failed[:clients].expectNone(t, "renewers with new streams through the gateway")
		direct := puts.failed[clients:]
		if t.Logf("direct writers: %d of %d have failed", direct.count(), len(direct)); direct.count() == 0 {
			t.Error("the restarted member still knows the tokens, so the test shows nothing")
		}
	})
}

// The restarted member has the fewest streams, so spreading alone would send every new one there.
func TestNewWatchesAvoidAMemberThatHasForgottenTheirToken(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const watches, limit = 6, 250 * time.Millisecond
		c := startWithTokens(t, simpleTokens)
		g := grpcGatewayStart(t, c)
		client := logInAtEach(t, headerToken, []string{g.address})[0]
		for range watches {
			client.openWatch("older").expectCreated(0)
		}
		time.Sleep(time.Second) // A member repeats the logins that it had not yet written to its database.
		restartAFollower(t, c)
		time.Sleep(3 * time.Second)
		g.awaitHealthy()

		began := time.Now()
		for range watches {
			client.openWatch("new").expectCreated(0)
		}
		took := time.Since(began)
		if t.Logf("%d watches were created in %v", watches, took); took > limit {
			t.Errorf("want at most %v", limit)
		}
	})
}

// watchStreamsStarted counts the watch streams that the members have had so far.
func watchStreamsStarted(t *testing.T, c *cluster.Cluster) (streams int) {
	t.Helper()
	for _, m := range c.Members() {
		n, err := m.Metric(t.Context(), "grpc_server_started_total", `grpc_service="etcdserverpb.Watch"`)
		must(t, err)
		streams += int(n)
	}
	return streams
}

// timeRefusals asks for that many watches on each of that many streams, and returns how long it takes until all are refused.
func timeRefusals(client onceClient, streams, watchesPerStream int) time.Duration {
	began := time.Now()
	creates := slices.Repeat([]*pb.WatchCreateRequest{{Key: []byte("key")}}, watchesPerStream)
	var opened []rawWatch
	for range streams {
		opened = append(opened, openRawWatchWith(client.ctx, client.t, client.conn, creates...))
	}
	for _, stream := range opened {
		for range watchesPerStream {
			stream.expectRefusal(rpctypes.ErrInvalidAuthToken.Error())
		}
	}
	return time.Since(began)
}

func TestNewWatchesWithAnExpiredTokenAreRefusedAtOnce(t *testing.T) {
	simulateWithEachTokenKind(t, func(t *testing.T, c *cluster.Cluster) {
		const watches, atOnce = 200, 250 * time.Millisecond
		clients := logInAtEach(t, headerToken, []string{grpcGatewayStart(t, c).address, directAddresses(c)[0]})
		time.Sleep(pastTokenLifetime)
		for _, streams := range []int{watches, 1} {
			direct := timeRefusals(clients[1], streams, watches/streams)
			before := watchStreamsStarted(t, c)
			took := timeRefusals(clients[0], streams, watches/streams)
			time.Sleep(3 * time.Second) // Streams that the gateway opens after the refusal count too.
			opened := watchStreamsStarted(t, c) - before
			t.Logf("%d watches on %d streams were refused after %v (direct: %v), and the members got %d streams", watches, streams, took, direct, opened)
			if maxOpened := watches * len(c.Members()); took > direct+atOnce || opened > maxOpened {
				t.Errorf("want at most %v more than direct, and at most %d streams", atOnce, maxOpened)
			}
		}
	})
}

// The gateway ends the stream of a clientv3 only to let it log in. That is needless if it has done so already, and
// fatal if it no longer can.
func TestAgedWatchKeepsItsStreamThroughAStall(t *testing.T) {
	t.Parallel()
	for name, passwordChanges := range map[string]bool{"after a new login": false, "after a refused login": true} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := startWithTokens(t, simpleTokens)
				w := watchOnFollower(t, c, newOfficialClient(t, gatewayClientConfig(t, c)))
				time.Sleep(pastTokenLifetime)
				if passwordChanges {
					_, err := w.admin.UserChangePassword(t.Context(), cluster.AppUser, "new")
					must(t, err)
					w.sync()
				}
				if _, err := w.app.Get(harnessContext(t, setupTimeout), "key"); (err != nil) != passwordChanges {
					t.Fatalf("the Get has returned %v", err)
				}
				w.freeze(func() {})
				revision := w.put("quiet", "new")
				if r := w.next(w.events); len(r.Events) != 1 || r.Events[0].Kv.ModRevision != revision {
					t.Errorf("got %v (%v), want the event of revision %d, and no sign of a new stream", r.Events, r.Err(), revision)
				}
			})
		})
	}
}

// agedWatchesLeaveACutOffFollowerLate is for clients whose login the gateway has not seen. It gives their
// members 10 s to return, because it cannot tell whether they would log in.
func agedWatchesLeaveACutOffFollowerLate(t *testing.T, c *cluster.Cluster, apps []*clientv3.Client, beforeAging func()) {
	const limit = 12 * time.Second
	w := &watchTest{T: t, cluster: c}
	var watches []clientv3.WatchChan
	for _, app := range apps {
		events := app.Watch(t.Context(), "quiet", clientv3.WithCreatedNotify())
		must(t, new(w.next(events)).Err())
		watches = append(watches, events)
	}
	beforeAging()
	time.Sleep(pastTokenLifetime)
	atLeader := c.AdminConfig()
	atLeader.Endpoints = leaderOf(t, c).Client().Endpoints()
	w.admin, w.follower = newOfficialClient(t, atLeader), followersOf(t, c)[0]

	w.partition()
	cut := time.Now()
	revision := w.put("quiet", "new")
	for _, events := range watches {
		w.expectEvent(events, revision)
	}
	silence := time.Since(cut)
	if t.Logf("the last watch was silent for %v", silence); silence >= limit {
		t.Errorf("want less than %v", limit)
	}
}

// expectEvent allows for the progress notifications with which the gateway ends a stream.
func (w *watchTest) expectEvent(events clientv3.WatchChan, revision int64) {
	w.Helper()
	if r := w.nextNews(events); len(r.Events) != 1 || r.Events[0].Kv.ModRevision != revision {
		w.Fatalf("got %v (%v), want the event of revision %d", r.Events, r.Err(), revision)
	}
}

// Round robin can send the login to one gateway, and the stream to the other.
func TestAgedWatchOfAClientOfTwoGatewaysLeavesACutOffFollower(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const clients = 24
		c := startWithTokens(t, simpleTokens)
		cfg := gatewayClientConfig(t, c)
		log, flags := filepath.Join(t.TempDir(), "log"), append(c.ClientFlags(), "--grpc")
		second, address, err := cluster.Gateway(t.Context(), c.Network(), "second", "shim", directAddresses(c), log, flags...)
		must(t, err)
		defer second.Kill()
		time.Sleep(2 * time.Second)
		cfg.Endpoints = append(cfg.Endpoints, address)
		var apps []*clientv3.Client
		for i := range clients {
			app := newOfficialClient(t, cfg)
			time.Sleep(100 * time.Millisecond)
			if i%2 == 1 { // This shifts the turns.
				_, err := app.Get(t.Context(), "key")
				must(t, err)
			}
			apps = append(apps, app)
		}
		agedWatchesLeaveACutOffFollowerLate(t, c, apps, func() {})
	})
}

func TestAgedWatchFromBeforeAuthWasEnabledLeavesACutOffFollower(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startWithTokens(t, simpleTokens)
		cfg := gatewayClientConfig(t, c)
		_, err := newOfficialClient(t, c.AdminConfig()).AuthDisable(t.Context())
		must(t, err)
		time.Sleep(time.Second)
		var apps []*clientv3.Client
		for range 2 * len(c.Members()) {
			apps = append(apps, newOfficialClient(t, cfg))
		}
		agedWatchesLeaveACutOffFollowerLate(t, c, apps, func() {
			_, err := newOfficialClient(t, c.AdminConfig()).AuthEnable(t.Context())
			must(t, err)
		})
	})
}

// This clientv3 would resume its watch with the same token, and be refused.
func TestAgedWatchOfAClientWithAFixedTokenOutlastsAStall(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const stall = 7 * time.Second
		c := startWithTokens(t, simpleTokens)
		cfg := gatewayClientConfig(t, c)
		_, cfg.Token = logIn(t, rawDial(t, cfg.Endpoints[0], nil), cfg.Username, cfg.Password)
		cfg.Username, cfg.Password = "", ""
		w := watchOnFollower(t, c, newOfficialClient(t, cfg))
		time.Sleep(pastTokenLifetime)

		must(t, w.follower.Etcd().Freeze())
		time.Sleep(stall)
		must(t, w.follower.Etcd().Thaw())
		time.Sleep(2 * time.Second)
		w.mustDeliver(w.events, "quiet")
	})
}

// The gateway does not know of the freeze yet. If it tried the Put there, clientv3 would never hear that it has to log in.
func TestPutWithAnExpiredTokenSucceedsBesideAFrozenFollower(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startWithTokens(t, simpleTokens)
		app, follower := newOfficialClient(t, gatewayClientConfig(t, c)), followersOf(t, c)[0]
		time.Sleep(2 * pastTokenLifetime)
		must(t, follower.Etcd().Freeze())
		time.Sleep(100 * time.Millisecond)
		_, err := app.Put(harnessContext(t, 5*time.Second), "key", "")
		must(t, errors.Join(err, follower.Etcd().Thaw()))
	})
}

// These streams cannot move, but they can begin elsewhere. The restarted member leads, so it is the first choice of some.
func TestDownloadsAvoidAMemberThatHasForgottenTheirToken(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startWithTokens(t, simpleTokens)
		g, admin := grpcGatewayStart(t, c), c.AdminConfig()
		root := logInOnce(t, rawDial(t, g.address, nil), headerToken, admin.Username, admin.Password)
		must(t, root.put("key"))
		time.Sleep(time.Second) // A member repeats the logins that it had not yet written to its database.
		restarted := restartAFollower(t, c)
		must(t, c.Transfer(t.Context(), restarted))
		time.Sleep(3 * time.Second)
		g.awaitHealthy()
		direct := rawDial(t, restarted.Client().Endpoints()[0], nil)
		stranger := clientWithToken(t, root.conn, headerToken, "unknown.1")

		for name, open := range map[string]streamOpener{"Snapshot": openSnapshot, "RangeStream": openRangeStream} {
			if err := open.receiveAtMost(root.ctx, direct, 1); !errors.Is(err, rpctypes.ErrGRPCInvalidAuthToken) {
				t.Errorf("%s at the restarted member has returned %v, so the test shows nothing", name, err)
			}
			for range c.Members() {
				if err := open.receiveAtMost(root.ctx, root.conn, 1); err != nil {
					t.Errorf("%s has failed: %v", name, err)
				}
			}
			if err := open.receiveAtMost(stranger.ctx, stranger.conn, 1); !errors.Is(err, rpctypes.ErrGRPCInvalidAuthToken) {
				t.Errorf("%s with a token that no member knows has returned %v, want the refusal", name, err)
			}
		}
	})
}

func openRangeStream(ctx context.Context, conn *grpc.ClientConn) (func() error, error) {
	stream, err := pb.NewKVClient(conn).RangeStream(ctx, &pb.RangeRequest{Key: []byte("key")})
	if err != nil {
		return nil, err
	}
	return receiverOf(stream), nil
}
