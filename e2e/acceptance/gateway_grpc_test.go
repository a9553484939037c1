//go:build acceptance

package acceptance

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// grpcGatewayStart returns a gateway in gRPC mode that has found every member.
func grpcGatewayStart(t *testing.T, c *cluster.Cluster, flags ...string) *gatewayRun {
	t.Helper()
	g := gatewayStart(t, c, c.Endpoints(), append([]string{"--grpc"}, flags...)...)
	g.await("/health", " healthy", len(c.Members()))
	return g
}

// plainConfig configures an official client of the gateway, without TLS or a login.
func (g *gatewayRun) plainConfig() clientv3.Config {
	return clientv3.Config{Endpoints: []string{g.address}, Logger: zap.NewNop(), DialTimeout: setupTimeout}
}

// rawDial returns a connection with gRPC's defaults, which neither repeats calls nor translates errors.
// It is in plain text if config is nil.
func rawDial(t *testing.T, address string, config *tls.Config, options ...grpc.DialOption) *grpc.ClientConn {
	t.Helper()
	transport := insecure.NewCredentials()
	if config != nil {
		transport = credentials.NewTLS(config)
	}
	conn, err := grpc.NewClient(address, append(options, grpc.WithTransportCredentials(transport), grpc.WithNoProxy())...)
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// jsonCall posts to etcd's JSON API on a new connection, and returns the status line and the body.
// With a TLS configuration it offers both HTTP/2 and HTTP/1.1, as curl does.
func jsonCall(ctx context.Context, address string, config *tls.Config, token, path, body string) (string, error) {
	scheme := "http://"
	if config != nil {
		scheme = "https://"
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, scheme+address+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	if token != "" {
		request.Header.Set("Authorization", token)
	}
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return dialTCP(ctx, address) }
	transport := &http.Transport{DialContext: dial, TLSClientConfig: config.Clone(), ForceAttemptHTTP2: true, DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return response.Status + " " + string(text), err
}

// jsonKey is the body of a request for the key "key".
const jsonKey = `{"key": "a2V5"}`

// keepCalling puts and gets a key until the returned function is called. A failed call fails the test, and
// so does a put that was applied twice.
func keepCalling(t *testing.T, cli *clientv3.Client, key string) (stop func()) {
	running, cancel := context.WithCancel(t.Context())
	ctx := harnessContext(t, setupTimeout)
	var calling sync.WaitGroup
	calling.Go(func() {
		for puts := int64(1); clock.Sleep(running, 20*time.Millisecond); puts++ {
			if _, err := cli.Put(ctx, key, ""); err != nil {
				t.Errorf("put %d: %v", puts, err)
				return
			}
			if got, err := cli.Get(ctx, key); err != nil || got.Count != 1 || got.Kvs[0].Version != puts {
				t.Errorf("the get after put %d returned %v, %v", puts, got, err)
				return
			}
		}
	})
	return func() {
		cancel()
		calling.Wait()
	}
}

func TestGRPCGatewayFailsOverOnOneConnection(t *testing.T) {
	t.Parallel()
	for _, topology := range []cluster.Topology{cluster.List, cluster.DNS, cluster.Balancer} {
		t.Run(string(topology), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{Topology: topology})
				g := grpcGatewayStart(t, c)
				var dials atomic.Int32
				cfg := g.plainConfig()
				cfg.DialOptions = []grpc.DialOption{grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
					dials.Add(1)
					return dialTCP(ctx, address)
				})}
				w := watchOnFollower(t, c, newOfficialClient(t, cfg), clientv3.WithPrefix())
				w.compact(watchProgressAge)
				defer keepCalling(t, w.app, "busy")()
				w.partition()
				w.mustDeliver(w.events, "quiet")
				g.await("/health", " unhealthy", 1)
				w.mustDeliver(w.events, "quiet")
				if n := dials.Load(); n != 1 {
					t.Errorf("the client has connected %d times, want once", n)
				}
			})
		})
	}
}

func TestGRPCGatewayServesTheWholeAPI(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{})
	g := grpcGatewayStart(t, c)
	conn, direct := rawDial(t, g.address, nil), rawDial(t, leaderOf(t, c).Client().Endpoints()[0], nil)
	t.Run("lock", func(t *testing.T) { checkLock(t, conn) })
	t.Run("election", func(t *testing.T) { checkElection(t, conn) })
	t.Run("large responses", func(t *testing.T) { checkLargeResponses(t, newOfficialClient(t, g.plainConfig())) })
	t.Run("maintenance", func(t *testing.T) { checkMaintenance(t, c, conn) })
	t.Run("errors", func(t *testing.T) { checkErrors(t, conn, direct) })
	t.Run("JSON", func(t *testing.T) {
		for _, path := range []string{"/v3/kv/put", "/v3/kv/range"} {
			if got, err := jsonCall(t.Context(), g.address, nil, "", path, jsonKey); err != nil || !strings.HasPrefix(got, "200") {
				t.Errorf("%s: %s, %v", path, got, err)
			}
		}
	})
}

func grantLease(t *testing.T, conn *grpc.ClientConn) int64 {
	t.Helper()
	lease, err := pb.NewLeaseClient(conn).LeaseGrant(harnessContext(t, setupTimeout), &pb.LeaseGrantRequest{TTL: 600})
	must(t, err)
	return lease.ID
}

// queueForLock calls Lock, waits until etcd has the given number of contenders, and returns the call's outcome.
func queueForLock(t *testing.T, conn *grpc.ClientConn, name string, contenders int64) <-chan error {
	t.Helper()
	ctx, lease, outcome := harnessContext(t, setupTimeout), grantLease(t, conn), make(chan error, 1)
	go func() {
		_, err := v3lockpb.NewLockClient(conn).Lock(ctx, &v3lockpb.LockRequest{Name: []byte(name), Lease: lease})
		outcome <- err
	}()
	eventually(t, setupTimeout, "the call waits for the lock", func() bool {
		keys, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte(name), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(name))})
		must(t, err)
		return keys.Count == contenders
	})
	return outcome
}

func checkLock(t *testing.T, conn *grpc.ClientConn) {
	ctx, locks := harnessContext(t, setupTimeout), v3lockpb.NewLockClient(conn)
	held, err := locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("lock"), Lease: grantLease(t, conn)})
	must(t, err)
	second := queueForLock(t, conn, "lock", 2)
	if len(second) > 0 {
		t.Fatalf("the second Lock has returned %v while the first is held", <-second)
	}
	_, err = locks.Unlock(ctx, &v3lockpb.UnlockRequest{Key: held.Key})
	must(t, err)
	must(t, <-second)
}

func checkElection(t *testing.T, conn *grpc.ClientConn) {
	ctx, elections, name := harnessContext(t, setupTimeout), v3electionpb.NewElectionClient(conn), []byte("election")
	campaign := func(value string) *v3electionpb.LeaderKey {
		won, err := elections.Campaign(ctx, &v3electionpb.CampaignRequest{Name: name, Lease: grantLease(t, conn), Value: []byte(value)})
		must(t, err)
		return won.Leader
	}
	observed, err := elections.Observe(ctx, &v3electionpb.LeaderRequest{Name: name})
	must(t, err)
	expect := func(value string) {
		t.Helper()
		seen, err := observed.Recv()
		must(t, err)
		asked, err := elections.Leader(ctx, &v3electionpb.LeaderRequest{Name: name})
		must(t, err)
		if string(seen.Kv.Value) != value || string(asked.Kv.Value) != value {
			t.Fatalf("Observe has %q and Leader has %q, want %q", seen.Kv.Value, asked.Kv.Value, value)
		}
	}
	first := campaign("first")
	expect("first")
	_, err = elections.Proclaim(ctx, &v3electionpb.ProclaimRequest{Leader: first, Value: []byte("proclaimed")})
	must(t, err)
	expect("proclaimed")
	_, err = elections.Resign(ctx, &v3electionpb.ResignRequest{Leader: first})
	must(t, err)
	campaign("second")
	expect("second")
}

// checkLargeResponses reads more than gRPC's default limit of 4 MiB in each of the three ways.
func checkLargeResponses(t *testing.T, cli *clientv3.Client) {
	const keys = 6
	ctx := harnessContext(t, setupTimeout)
	for i := range keys {
		_, err := cli.Put(ctx, fmt.Sprint("large/", i), strings.Repeat("x", 1<<20))
		must(t, err)
	}
	list, err := cli.Get(ctx, "large/", clientv3.WithPrefix())
	must(t, err)
	stream, err := pb.NewKVClient(cli.ActiveConnection()).RangeStream(ctx,
		&pb.RangeRequest{Key: []byte("large/"), RangeEnd: []byte(clientv3.GetPrefixRangeEnd("large/"))}, grpc.MaxCallRecvMsgSize(16<<20))
	must(t, err)
	streamed := 0
	for chunk, err := stream.Recv(); err != io.EOF; chunk, err = stream.Recv() {
		must(t, err)
		streamed += len(chunk.GetRangeResponse().GetKvs())
	}
	if len(list.Kvs) != keys || streamed != keys {
		t.Errorf("Range has %d keys and RangeStream has %d, want %d", len(list.Kvs), streamed, keys)
	}

	snapshot, err := cli.SnapshotWithVersion(ctx)
	must(t, err)
	defer snapshot.Snapshot.Close()
	data, err := io.ReadAll(snapshot.Snapshot)
	must(t, err)
	size := max(0, len(data)-sha256.Size) // etcd appends a checksum.
	if sum := sha256.Sum256(data[:size]); size < 4<<20 || !bytes.Equal(sum[:], data[size:]) {
		t.Errorf("the snapshot of %d bytes is incomplete or damaged", len(data))
	}
}

// checkMaintenance expects Status at the first member and no defragmentation, as docs/gateway.md says.
func checkMaintenance(t *testing.T, c *cluster.Cluster, conn *grpc.ClientConn) {
	ctx, maintenance, first := harnessContext(t, setupTimeout), pb.NewMaintenanceClient(conn), c.Members()[0]
	eventually(t, setupTimeout, "Status reaches the first member", func() bool { // The large writes may have made it suspect.
		reply, err := maintenance.Status(ctx, &pb.StatusRequest{})
		must(t, err)
		return reply.Header.MemberId == first.ID()
	})
	_, err := maintenance.Defragment(ctx, &pb.DefragmentRequest{})
	if counts := pickerMetric(t, c, "etcd_disk_backend_defrag_duration_seconds_count"); err == nil || !slices.Equal(counts, []int{0, 0, 0}) {
		t.Errorf("the members were defragmented %v times with the error %v, want a refusal", counts, err)
	}
}

func checkErrors(t *testing.T, gateway, direct *grpc.ClientConn) {
	ctx, key := harnessContext(t, setupTimeout), []byte("key")
	for name, tt := range map[string]struct {
		method  string
		request fmt.Stringer
	}{
		"empty key":       {pb.KV_Put_FullMethodName, &pb.PutRequest{}},
		"unknown lease":   {pb.KV_Put_FullMethodName, &pb.PutRequest{Key: key, Lease: 1}},
		"large request":   {pb.KV_Put_FullMethodName, &pb.PutRequest{Key: key, Value: make([]byte, 1600<<10)}},
		"future revision": {pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: key, Revision: 1 << 40}},
		"failed stream":   {pb.KV_RangeStream_FullMethodName, &pb.RangeRequest{Key: key, Revision: 1 << 40}},
		"unknown member":  {pb.Cluster_MemberRemove_FullMethodName, &pb.MemberRemoveRequest{ID: 1}},
		"needless login":  {pb.Auth_Authenticate_FullMethodName, &pb.AuthenticateRequest{Name: "user"}},
		"no leader":       {"/v3electionpb.Election/Leader", &v3electionpb.LeaderRequest{Name: key}},
		"unknown method":  {"/etcdserverpb.KV/Unknown", &pb.RangeRequest{}},
	} {
		got := gateway.Invoke(ctx, tt.method, tt.request, &pb.RangeResponse{})
		want := direct.Invoke(ctx, tt.method, tt.request, &pb.RangeResponse{})
		if got == nil || want == nil || got.Error() != want.Error() {
			t.Errorf("%s: got %v, and etcd says %v", name, got, want)
		}
	}
}

func TestGRPCGatewayKeepsAClientWithAutoSync(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		address, err := c.Network().Listen(cluster.ClientHost, cluster.GatewayPort)
		must(t, err)
		url := "http://" + address
		g := grpcGatewayStart(t, c, "--advertise-client-url", url)
		cfg := g.plainConfig()
		cfg.AutoSyncInterval = 50 * time.Millisecond
		cli := newOfficialClient(t, cfg)
		eventually(t, setupTimeout, "the client has synced", func() bool { return !slices.Equal(cli.Endpoints(), []string{address}) })
		if got := slices.Compact(cli.Endpoints()); !slices.Equal(got, []string{url}) {
			t.Errorf("the client uses %v, want only %s", got, url)
		}
		_, err = cli.Put(harnessContext(t, setupTimeout), "key", "value")
		must(t, err)
	})
}

func TestGRPCGatewayLimitsConnections(t *testing.T) {
	simulate(t, func(t *testing.T) {
		g := grpcGatewayStart(t, start(t, cluster.Config{Members: 1}), "--max-connections=2")
		get := func(conn *grpc.ClientConn) error {
			_, err := pb.NewKVClient(conn).Range(harnessContext(t, setupTimeout), &pb.RangeRequest{Key: []byte("key")})
			return err
		}
		first, second := rawDial(t, g.address, nil), rawDial(t, g.address, nil)
		must(t, get(first))
		must(t, get(second))
		g.await("/metrics", "\nquorumwise_gateway_grpc_connections 2\n", 1)
		third := rawDial(t, g.address, nil)
		if err := get(third); status.Code(err) != codes.Unavailable {
			t.Errorf("the third client got %v, want Unavailable", err)
		}
		g.await("/metrics", "\nquorumwise_gateway_refused_connections_total 0\n", 0)
		must(t, get(first))
		second.Close()
		eventually(t, setupTimeout, "the third client gets the free slot", func() bool { return get(third) == nil })
	})
}

// Calls for a lock stay in flight for as long as the test wants.
func TestGRPCGatewayLetsCallsFinishAfterSIGTERM(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Members: 1})
		g := grpcGatewayStart(t, c)
		ctx, conn := harnessContext(t, setupTimeout), rawDial(t, g.address, nil)
		silent, err := dialTCP(ctx, g.address) // The gateway must not wait for its first bytes.
		must(t, err)
		defer silent.Close()
		watch := openRawWatch(t, conn, &pb.WatchCreateRequest{Key: []byte("quiet")})
		watch.expectCreated(0)
		held, err := v3lockpb.NewLockClient(conn).Lock(ctx, &v3lockpb.LockRequest{Name: []byte("lock"), Lease: grantLease(t, conn)})
		must(t, err)
		finishing, endless := queueForLock(t, conn, "lock", 2), queueForLock(t, conn, "lock", 3)

		must(t, g.Signal(syscall.SIGTERM))
		eventually(t, setupTimeout, "new calls are refused", func() bool {
			_, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("key")})
			return status.Code(err) == codes.Unavailable
		})
		_, err = c.Members()[0].Client().Delete(ctx, string(held.Key))
		must(t, err)
		if err := <-finishing; err != nil {
			t.Errorf("the call that could finish got %v", err)
		}
		_, watchErr := watch.Recv()
		if err := <-endless; status.Code(err) != codes.Unavailable || status.Code(watchErr) != codes.Unavailable {
			t.Errorf("the endless call got %v and the watch got %v, want Unavailable, on which clients reconnect", err, watchErr)
		}
		select {
		case <-g.Done:
			if code := g.ExitCode(); code != 0 {
				t.Errorf("the gateway has exited with %d", code)
			}
		case <-time.After(10 * time.Second):
			t.Error("the gateway has not exited")
		}
	})
}
