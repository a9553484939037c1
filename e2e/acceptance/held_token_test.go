//go:build acceptance

package acceptance

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// recoveryLimit is how long after the quorum of a restored cluster its clients have to work.
const recoveryLimit = 5 * time.Second

// advisedRestore is what the manual tells operators to do.
var advisedRestore = cluster.RestoreOptions{BumpRevision: 1_000_000_000, NewClusterID: true}

// startWithAPast returns a cluster whose tokens have a raft index that it will not reach again soon after a restore.
func startWithAPast(t *testing.T, cfg cluster.Config) *cluster.Cluster {
	cfg.Auth, cfg.EtcdFlags = true, []string{"--bcrypt-cost=4"}
	c := start(t, cfg)
	must(t, fault.GivePast(harnessContext(t, setupTimeout), c, 2000))
	return c
}

// restoreSnapshot takes a snapshot and restores it. It returns when the cluster has a quorum.
func restoreSnapshot(t *testing.T, c *cluster.Cluster, opts cluster.RestoreOptions) {
	snapshot, err := c.Snapshot(harnessContext(t, setupTimeout))
	must(t, err)
	must(t, c.Restore(harnessContext(t, setupTimeout), snapshot, opts))
}

// clientWithPassword returns the library, or the official client behind a gateway. With -official, it returns the control.
func (e entry) clientWithPassword(t *testing.T, c *cluster.Cluster) *clientv3.Client {
	if e == viaGateway && !*useOfficial {
		return newOfficialClient(t, gatewayClientConfig(t, c))
	}
	return newComparedClient(t, c.ClientConfig())
}

func TestRestoreGivesAWatchTheResultOfTheOfficialClient(t *testing.T) {
	t.Parallel()
	for name, opts := range map[string]cluster.RestoreOptions{
		"advised": advisedRestore, "old ID": {BumpRevision: advisedRestore.BumpRevision}, "no bump": {NewClusterID: true}, "neither": {},
	} {
		t.Run(name, func(t *testing.T) { simulate(t, func(t *testing.T) { compareWatchesInARestore(t, opts) }) })
	}
}

func compareWatchesInARestore(t *testing.T, opts cluster.RestoreOptions) {
	c := startWithAPast(t, cluster.Config{})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	watch := func(name string, cli *clientv3.Client) *timedCall {
		events := cli.Watch(ctx, "watched/", clientv3.WithPrefix())
		return &timedCall{name: name, run: func() error {
			r := <-events
			return fmt.Errorf("%d events, error %v", len(r.Events), r.Err())
		}}
	}
	// With several endpoints, the official client can log in at one member and lose its watch at another that lags behind.
	oneMember := c.ClientConfig()
	oneMember.Endpoints = oneMember.Endpoints[:1]
	calls := []*timedCall{watch("official", newOfficialClient(t, oneMember))}
	for _, via := range entries {
		calls = append(calls, watch(string(via), via.clientWithPassword(t, c)))
	}
	time.Sleep(watchProgressAge)
	restoreSnapshot(t, c, opts)
	_, err := leaderOf(t, c).Client().Put(ctx, "watched/key", "")
	must(t, err)
	runTogether(cancel, calls)
	for _, call := range calls {
		t.Logf("%s: %v", call.name, call)
		if official := calls[0]; call.err == errHangs || call.err.Error() != official.err.Error() || call.took > official.took+3*time.Second {
			t.Errorf("%s: got %v, and the official client %v", call.name, call, official)
		}
	}
}

func TestSessionOutlastsARestore(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := startWithAPast(t, cluster.Config{})
		cli := via.clientWithPassword(t, c)
		newSession := func() *concurrency.Session {
			lease, err := cli.Grant(harnessContext(t, recoveryLimit), 10)
			must(t, err)
			session, err := concurrency.NewSession(cli, concurrency.WithLease(lease.ID))
			must(t, err)
			t.Cleanup(session.Orphan)
			return session
		}
		expectAlive := func(which string, session *concurrency.Session) {
			select {
			case <-session.Done():
				t.Errorf("the %s session has expired", which)
			case <-time.After(20 * time.Second):
			}
		}
		old := newSession()
		time.Sleep(time.Second + rand.N(4*time.Second))
		restoreSnapshot(t, c, advisedRestore)
		expectAlive("old", old)
		expectAlive("new", newSession())
	})
}

// The official client hangs here, because only a new stream would make it log in.
func TestClientv3WithoutAStreamWorksAfterARestore(t *testing.T) {
	t.Parallel()
	for _, topology := range []cluster.Topology{cluster.List, cluster.DNS, cluster.Balancer} {
		t.Run(string(topology), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := startWithAPast(t, cluster.Config{Topology: topology})
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				throughGateway := gatewayClientConfig(t, c)
				calls := slices.Concat(
					firstCallsOfClients(ctx, viaLibrary, func() *clientv3.Client { return newComparedClient(t, c.ClientConfig()) }),
					firstCallsOfClients(ctx, viaGateway, func() *clientv3.Client { return newOfficialClient(t, throughGateway) }))
				time.Sleep(5 * time.Second)
				restoreSnapshot(t, c, advisedRestore)
				runTogether(cancel, calls)
				expectInTime(t, calls, func(err error) bool { return err == nil })
			})
		})
	}
}

// firstCallsOfClients gives each call a client of its own, so that no other call logs in for it.
func firstCallsOfClients(ctx context.Context, via entry, connect func() *clientv3.Client) (calls []*timedCall) {
	for name, run := range map[string]func(*clientv3.Client) error{
		"Get":    func(cli *clientv3.Client) error { return errorOf(cli.Get(ctx, "key")) },
		"Put":    func(cli *clientv3.Client) error { return errorOf(cli.Put(ctx, "key", "")) },
		"Status": func(cli *clientv3.Client) error { return errorOf(cli.Status(ctx, cli.Endpoints()[0])) },
		"Gets with a short deadline": func(cli *clientv3.Client) error {
			for {
				short, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
				_, err := cli.Get(short, "key")
				if cancel(); err == nil || ctx.Err() != nil {
					return err
				}
			}
		},
	} {
		cli := connect()
		calls = append(calls, &timedCall{name: fmt.Sprint(via, ": ", name), run: func() error { return run(cli) }})
	}
	return calls
}

func errorOf[Response any](_ Response, err error) error { return err }

func expectInTime(t *testing.T, calls []*timedCall, isWanted func(error) bool) {
	t.Helper()
	for _, call := range calls {
		if t.Logf("%s: %v", call.name, call); !isWanted(call.err) || call.took > recoveryLimit {
			t.Errorf("%s has the wrong result, or is late", call.name)
		}
	}
}

func isTokenRejection(err error) bool {
	return err != nil && strings.Contains(err.Error(), rpctypes.ErrInvalidAuthToken.Error())
}

func TestWaitersGetTheirLocksAfterARestore(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := startWithAPast(t, cluster.Config{})
		admin := leaderOf(t, c).Client()
		must(t, errorOf(admin.Put(t.Context(), "lock/holder", "")))
		outcome := queueForLock(t, via.clientWithPassword(t, c).ActiveConnection(), "lock", 2)
		restoreSnapshot(t, c, advisedRestore)
		select {
		case err := <-outcome:
			t.Fatalf("the call has ended with %v while the lock is held", err)
		case <-time.After(recoveryLimit):
		}
		must(t, errorOf(admin.Delete(t.Context(), "lock/holder")))
		select {
		case err := <-outcome:
			must(t, err)
		case <-time.After(time.Second):
			t.Error("the call still waits")
		}
	})
}

// The gateway starts after the restore and has no user, so it knows neither the old raft index nor the new one.
func TestGatewayRejectsAHeldTokenInEveryCallAndStream(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startWithAPast(t, cluster.Config{})
		direct := rawDial(t, strings.TrimPrefix(leaderOf(t, c).Endpoint(), "http://"), nil)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var g *gatewayRun
		var calls []*timedCall
		for name, run := range callsWithAToken(ctx, t) {
			_, token := logIn(t, direct, cluster.AppUser, cluster.AppPassword)
			calls = append(calls, &timedCall{name: name, run: func() error { return run(g.address, token) }})
		}
		restoreSnapshot(t, c, advisedRestore)
		g = grpcGatewayStart(t, c, "--user=")
		runTogether(cancel, calls)
		expectInTime(t, calls, isTokenRejection)

		conn := rawDial(t, g.address, nil)
		withNewToken, _ := logIn(t, conn, cluster.AppUser, cluster.AppPassword)
		must(t, rawPut(withNewToken, conn, "new"))
		if written := countKeys(t, leaderOf(t, c).Client(), "key"); written > 0 {
			t.Errorf("the rejected calls have written %d keys", written)
		}
	})
}

// callWithToken makes one call at an address, or receives the first message of a stream.
type callWithToken func(address, token string) error

func callsWithAToken(ctx context.Context, t *testing.T) map[string]callWithToken {
	key, calls := []byte("key"), make(map[string]callWithToken)
	firstMessage := func(open streamOpener) func(context.Context, *grpc.ClientConn) error {
		return func(ctx context.Context, conn *grpc.ClientConn) error { return open.receiveAtMost(ctx, conn, 1) }
	}
	for name, run := range map[string]func(context.Context, *grpc.ClientConn) error{
		"LeaseKeepAlive": firstMessage(keepAliveOpener(1)), "Snapshot": firstMessage(openSnapshot), "RangeStream": firstMessage(openRangeStream),
		"Put": func(ctx context.Context, conn *grpc.ClientConn) error { return rawPut(ctx, conn, "key") },
		"Range": func(ctx context.Context, conn *grpc.ClientConn) error {
			return errorOf(pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: key}))
		},
		"Lock": func(ctx context.Context, conn *grpc.ClientConn) error {
			return errorOf(lockCall.call(ctx, conn, "key", 1))
		},
		"Campaign": func(ctx context.Context, conn *grpc.ClientConn) error {
			return errorOf(campaignCall.call(ctx, conn, "key", 1))
		},
		"Unlock": func(ctx context.Context, conn *grpc.ClientConn) error {
			return errorOf(v3lockpb.NewLockClient(conn).Unlock(ctx, &v3lockpb.UnlockRequest{Key: key}))
		},
		"Observe": firstMessage(func(ctx context.Context, conn *grpc.ClientConn) (func() error, error) {
			stream, err := v3electionpb.NewElectionClient(conn).Observe(ctx, &v3electionpb.LeaderRequest{Name: key})
			return receiverOf(stream), err
		}),
		"Watch": func(ctx context.Context, conn *grpc.ClientConn) error {
			r, _ := openRawWatchWith(ctx, t, conn, &pb.WatchCreateRequest{Key: key}).Recv()
			return errors.New(r.GetCancelReason()) // etcd rejects a watch in a response, and clients expect that.
		},
	} {
		calls[name] = func(address, token string) error {
			return run(metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, token), rawDial(t, address, nil))
		}
	}
	for path, body := range map[string]string{
		"/v3/kv/range": jsonKey, "/v3/kv/put": jsonKey, "/v3/watch": `{"create_request":` + jsonKey + `}`,
		"/v3/lease/keepalive": `{"ID":1}`, "/v3/lock/lock": `{"name":"a2V5","lease":1}`, "/v3/election/observe": `{"name":"a2V5"}`,
	} {
		calls[path] = func(address, token string) error {
			cli := newJSONClient(t, address, nil, false)
			cli.token = token
			response, err := cli.send(path, body)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			line, _ := bufio.NewReader(response.Body).ReadString('\n')
			return errors.New(strings.TrimSpace(line))
		}
	}
	return calls
}

// The member holds each new token until it has caught up.
func TestValidTokenIsNotRejectedAtALaggingMember(t *testing.T) {
	t.Parallel()
	for name, lag := range map[string]cluster.Fault{"partitioned": {Drop: true}, "distant": {Delay: 900 * time.Millisecond}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{Auth: true, ElectionTimeout: 3 * time.Second})
				leader, follower := leaderOf(t, c), followersOf(t, c)[0]
				conn := rawDial(t, gatewayStart(t, c, []string{follower.Endpoint()}, "--grpc").address, nil)
				time.Sleep(2 * time.Second)
				must(t, c.SetPeerFault(follower, lag))
				must(t, errorOf(leader.Client().Put(t.Context(), "key", "")))
				ctx, _ := logIn(t, rawDial(t, strings.TrimPrefix(leader.Endpoint(), "http://"), nil), cluster.AppUser, cluster.AppPassword)
				defer time.AfterFunc(12*time.Second, func() { _ = c.SetPeerFault(follower, cluster.Fault{}) }).Stop()

				began, kv := time.Now(), pb.NewKVClient(conn)
				_, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte("key"), Serializable: true})
				// etcd itself can reject the token when it has applied the entry before the login, and not yet the login.
				if want := cmp.Or(lag.Delay*9/10, 12*time.Second); time.Since(began) < want {
					t.Errorf("got %v after %v, want the read to wait for its member", err, time.Since(began))
				}
				must(t, errorOf(kv.Range(ctx, &pb.RangeRequest{Key: []byte("key")})))
			})
		})
	}
}

// grpc-proxy answers a serializable read from its cache, whatever the token, if anybody has made the same read before.
func TestHeldTokenIsRejectedBehindGRPCProxy(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{Auth: true, EtcdFlags: []string{"--bcrypt-cost=4"}})
	proxy := discoveryProxy(t, c, 10, "--endpoints", strings.Join(c.Endpoints(), ","))
	conn := rawDial(t, gatewayStart(t, c, []string{proxy}, "--grpc").address, nil)
	valid, _ := logIn(t, conn, cluster.AppUser, cluster.AppPassword)
	must(t, errorOf(pb.NewKVClient(conn).Range(valid, &pb.RangeRequest{Key: []byte("quorumwise"), CountOnly: true}))) // As a check does.

	// Like a token from before a restore, this one has a raft index that the cluster has not reached.
	old, cancel := context.WithCancel(metadata.AppendToOutgoingContext(t.Context(), rpctypes.TokenFieldNameGRPC, "beforetherestore.1000000"))
	defer cancel()
	calls := []*timedCall{{name: "Range", run: func() error {
		return errorOf(pb.NewKVClient(conn).Range(old, &pb.RangeRequest{Key: []byte("key")}))
	}}}
	runTogether(cancel, calls)
	expectInTime(t, calls, isTokenRejection)
}
