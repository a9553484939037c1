//go:build acceptance

package acceptance

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/wire"
)

// The clients in this file do what grpc-go cannot. Each test runs one on a connection to a member too, which shows what
// the gateway has to match.

// habitsDeadline is that of each call.
const habitsDeadline = 5 * time.Second

func plainGRPCHabits() wire.Habits {
	return wire.Habits{API: wire.GRPC, Version: wire.HTTP2, Headers: []wire.Header{{Name: "content-type", Value: "application/grpc"}, {Name: "te", Value: "trailers"}}}
}

// clientWithHabits returns a client that is closed with the test. It speaks plain text if config is nil.
func clientWithHabits(t *testing.T, h wire.Habits, address string, config *tls.Config) *wire.Client {
	cli := wire.New(h, address, config, dialTCP)
	t.Cleanup(func() { cli.Close() })
	return cli
}

// directClientWithHabits connects to one member, with TLS if there are certificates.
func directClientWithHabits(t *testing.T, h wire.Habits, m *cluster.Member, certs cluster.Certs) *wire.Client {
	var config *tls.Config
	if certs != (cluster.Certs{}) {
		var err error
		config, err = certs.Config()
		must(t, err)
	}
	_, address, _ := strings.Cut(m.Endpoint(), "://")
	return clientWithHabits(t, h, address, config)
}

// watchOfKey returns a stream with a watch of "key", and the ID of its member. The stream ends after the lifetime.
func watchOfKey(t *testing.T, cli *wire.Client, lifetime time.Duration) (_ pb.Watch_WatchClient, member uint64) {
	t.Helper()
	stream, err := pb.NewWatchClient(cli).Watch(harnessContext(t, lifetime))
	must(t, err)
	must(t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("key")}}}))
	created, err := stream.Recv()
	must(t, err)
	return stream, created.GetHeader().GetMemberId()
}

// With TLS, etcd serves gRPC through net/http, which resets a request whose body does not have the stated length.
func TestLockRPCsThatStateTheirLengthSucceed(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{TLS: true})
		g := grpcGatewayStart(t, c, "--lend-certificate")
		h := plainGRPCHabits()
		h.StatedLength = wire.LengthOfUnaryCalls
		admin := leaderOf(t, c).Client()
		for path, cli := range map[string]*wire.Client{
			"direct": directClientWithHabits(t, h, leaderOf(t, c), c.Certs()), "gateway": clientWithHabits(t, h, g.address, nil),
		} {
			lease, err := admin.Grant(t.Context(), 600)
			must(t, err)
			expect := func(call string, err error, wantKeys int) {
				held, heldErr := admin.TimeToLive(t.Context(), lease.ID, clientv3.WithAttachedKeys())
				must(t, heldErr)
				if err != nil || len(held.Keys) != wantKeys {
					t.Errorf("%s: %s returned %v and left the keys %q, want %d", path, call, err, held.Keys, wantKeys)
				}
			}
			// The keys do not come from the responses, so that each call is tested even if the one before it has failed.
			name, key := []byte(path), fmt.Appendf(nil, "%s/%x", path, lease.ID)
			locks, elections := v3lockpb.NewLockClient(cli), v3electionpb.NewElectionClient(cli)
			_, err = locks.Lock(harnessContext(t, habitsDeadline), &v3lockpb.LockRequest{Name: name, Lease: int64(lease.ID)})
			expect("Lock", err, 1)
			_, err = locks.Unlock(harnessContext(t, habitsDeadline), &v3lockpb.UnlockRequest{Key: key})
			expect("Unlock", err, 0)
			won, err := elections.Campaign(harnessContext(t, habitsDeadline), &v3electionpb.CampaignRequest{Name: name, Lease: int64(lease.ID)})
			expect("Campaign", err, 1)
			leader := &v3electionpb.LeaderKey{Name: name, Key: key, Rev: won.GetLeader().GetRev(), Lease: int64(lease.ID)}
			_, err = elections.Resign(harnessContext(t, habitsDeadline), &v3electionpb.ResignRequest{Leader: leader})
			expect("Resign", err, 0)
		}
	})
}

// The request that resumes a watch is longer than the caller's, because it has a revision.
func TestWatchThatStatesItsLengthMoves(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const lifetime, failoverLimit = 30 * time.Second, 2 * time.Second
		c := start(t, cluster.Config{TLS: true})
		g := grpcGatewayStart(t, c, "--lend-certificate")
		h := plainGRPCHabits()
		h.StatedLength = wire.LengthOfAllCalls
		stream, id := watchOfKey(t, clientWithHabits(t, h, g.address, nil), lifetime)
		members := c.Members()
		member := members[slices.IndexFunc(members, func(m *cluster.Member) bool { return m.ID() == id })]
		if member == leaderOf(t, c) {
			must(t, c.Transfer(t.Context(), followersOf(t, c)[0]))
		}
		direct, _ := watchOfKey(t, directClientWithHabits(t, h, member, c.Certs()), lifetime)
		time.Sleep(2 * time.Second) // Nobody is ejected just after an election.

		admin := leaderOf(t, c).Client()
		must(t, c.SetPeerFault(member, cluster.Fault{Drop: true}))
		cut := time.Now()
		put, err := admin.Put(t.Context(), "key", "value")
		must(t, err)
		resp, err := stream.Recv()
		took := time.Since(cut)
		t.Logf("the watch was silent for %v", took)
		if len(resp.GetEvents()) != 1 || resp.Events[0].Kv.ModRevision != put.Header.Revision || took > failoverLimit {
			t.Errorf("got %v and %v after %v, want the event of revision %d within %v", resp, err, took, put.Header.Revision, failoverLimit)
		}
		if resp, err := direct.Recv(); status.Code(err) != codes.DeadlineExceeded {
			t.Errorf("a watch at the member got %v and %v, want silence", resp, err)
		}
	})
}

// TLS checks a certificate only in the handshake, so a connection that is open goes on working.
func TestJSONOutlastsTheLentCertificate(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const lifetime = 5 * time.Second
		c := start(t, cluster.Config{TLS: true})
		certs, err := c.ExpiringCerts(lifetime)
		must(t, err)
		g := grpcGatewayStart(t, c, "--cert", certs.Cert, "--key", certs.Key, "--lend-certificate")
		h := wire.Habits{API: wire.JSON, Version: wire.HTTP11, StatedLength: wire.LengthOfAllCalls}
		clients := map[string]*wire.Client{
			"direct": directClientWithHabits(t, h, leaderOf(t, c), certs), "gateway": clientWithHabits(t, h, g.address, nil),
		}
		// The gateway probes a member in the background for a busy client, and makes one wait that has rested.
		pauses := slices.Concat([]time.Duration{0}, slices.Repeat([]time.Duration{time.Second}, 30), []time.Duration{3 * time.Minute, 0, time.Second})
		failures := map[string][]error{}
		for _, pause := range pauses {
			time.Sleep(pause)
			for path, cli := range clients {
				if _, err := pb.NewKVClient(cli).Range(harnessContext(t, time.Second), &pb.RangeRequest{Key: []byte("key")}); err != nil {
					failures[path] = append(failures[path], err)
				}
			}
		}
		for path, errs := range failures {
			t.Errorf("%s: %d of %d reads have failed, the first with %v", path, len(errs), len(pauses), errs[0])
		}
		newcomer := directClientWithHabits(t, h, leaderOf(t, c), certs)
		if _, _, err := newcomer.Get(harnessContext(t, habitsDeadline), "/version"); err == nil {
			t.Error("a member still accepts the certificate on a new connection")
		}
	})
}

func TestClientThatPingsAsOftenAsEtcdAllowsKeepsItsWatch(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const quiet = 20 * time.Second
		c := start(t, cluster.Config{EtcdFlags: []string{"--grpc-keepalive-min-time=100ms"}})
		g := grpcGatewayStart(t, c)
		h := plainGRPCHabits()
		h.Ping = 500 * time.Millisecond
		began := time.Now()
		var watchers sync.WaitGroup
		defer watchers.Wait()
		for path, cli := range map[string]*wire.Client{
			"direct": directClientWithHabits(t, h, leaderOf(t, c), c.Certs()), "gateway": clientWithHabits(t, h, g.address, nil),
		} {
			stream, _ := watchOfKey(t, cli, quiet+habitsDeadline)
			watchers.Go(func() {
				if resp, err := stream.Recv(); len(resp.GetEvents()) != 1 {
					t.Errorf("%s: got %v and %v after %v, want the event", path, resp, err, time.Since(began))
				}
			})
		}
		time.Sleep(quiet) // gRPC counts only the pings between which it has sent no data.
		_, err := leaderOf(t, c).Client().Put(t.Context(), "key", "value")
		must(t, err)
	})
}
