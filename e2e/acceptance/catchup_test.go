//go:build acceptance

package acceptance

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// startForCatchUp returns a cluster whose members need a snapshot after missing catchUpWrites.
func startForCatchUp(t *testing.T, cfg cluster.Config) *cluster.Cluster {
	cfg.EtcdFlags = []string{"--snapshot-catchup-entries=10"}
	return startWatchCluster(t, cfg)
}

const catchUpWrites = 300

// catchUpBySnapshot returns a member that reports an old term. Any raft entry ends that, and a cluster that has just
// started can make one of its own.
func catchUpBySnapshot(t *testing.T, c *cluster.Cluster, meanwhile func()) (stale *cluster.Member) {
	eventually(t, setupTimeout, "a member reports an old term", func() bool {
		stale = missWrites(t, c, meanwhile)
		return stale != nil
	})
	return stale
}

// missWrites cuts the leader off while the others write. It returns that member if it then reports an old term.
func missWrites(t *testing.T, c *cluster.Cluster, meanwhile func()) (stale *cluster.Member) {
	stale = leaderOf(t, c)
	must(t, c.SetPeerFault(stale, cluster.Fault{Drop: true}))
	eventually(t, setupTimeout, "another member leads", func() bool { return leaderOf(t, c) != stale })
	leader, ctx := leaderOf(t, c), harnessContext(t, setupTimeout)
	var writers errgroup.Group
	writers.SetLimit(16)
	for range catchUpWrites {
		writers.Go(func() error {
			_, err := leader.Client().Put(ctx, "key", "value")
			return err
		})
	}
	must(t, writers.Wait())
	// The relays deliver the first entry of this term when they heal, so it takes another term.
	must(t, c.Transfer(t.Context(), otherFollower(t, c, stale)))
	current, err := leaderOf(t, c).Client().Get(ctx, "key") // The snapshot will include the first entry of that term.
	must(t, err)
	meanwhile()
	must(t, c.SetPeerFault(stale, cluster.Fault{}))
	behind, err := stale.Client().Get(ctx, "key")
	must(t, err)
	if behind.Header.RaftTerm >= current.Header.RaftTerm {
		return nil
	}
	return stale
}

func otherFollower(t *testing.T, c *cluster.Cluster, not *cluster.Member) *cluster.Member {
	return slices.DeleteFunc(followersOf(t, c), func(m *cluster.Member) bool { return m == not })[0]
}

func TestMemberThatCaughtUpBySnapshotIsNoConflict(t *testing.T) {
	t.Parallel()
	const gets = 300
	for name, cfg := range map[string]cluster.Config{"checks": {}, "shims": {Shims: 3}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := startForCatchUp(t, cfg)
				running := newClient(t, c.ClientConfig())
				discoveryAwait(t, running, c.Members())
				stale := catchUpBySnapshot(t, c, func() {})
				clients := map[string]*clientv3.Client{"running": running, "new": newClient(t, c.ClientConfig())}
				for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
					for name, cli := range clients {
						excluded := slices.ContainsFunc(client.Health(cli), func(m client.Member) bool { return m.State == "excluded" })
						if warnings := client.Warnings(cli); excluded || len(warnings) > 0 {
							t.Fatalf("the %s client has the members %+v and the warnings %+v", name, client.Health(cli), warnings)
						}
					}
				}

				must(t, c.SetPeerFault(otherFollower(t, c, stale), cluster.Fault{Drop: true}))
				for name, cli := range clients {
					for i := range gets {
						ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
						_, err := cli.Get(ctx, "k", clientv3.WithPrefix())
						if cancel(); err != nil {
							t.Fatalf("Get %d of the %s client: %v", i, name, err)
						}
						time.Sleep(5 * time.Millisecond)
					}
				}
			})
		})
	}
}

// Without a login, the gateway learns the terms but no leader.
func TestMemberThatCaughtUpBySnapshotIsNoConflictWithoutALogin(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startForCatchUp(t, cluster.Config{Auth: true})
		g := grpcGatewayStart(t, c, "--user=")
		catchUpBySnapshot(t, c, func() {})
		g.awaitHealthy()
		time.Sleep(8 * time.Second) // Status is refused, and so is repeated only after seconds.
		if page := g.healthPage(); strings.Contains(page, "mixed_clusters") || strings.Count(page, " healthy") != 3 {
			t.Errorf("/health says:\n%s", page)
		}
	})
}

// The lower term of that member must not be taken for a restore, which would end the stream.
func TestMemberThatCaughtUpBySnapshotTakesAMovingWatch(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startForCatchUp(t, cluster.Config{})
		g := grpcGatewayStart(t, c)
		conn := rawDial(t, g.address, nil)
		var watches []rawWatch
		stale := catchUpBySnapshot(t, c, func() {
			for range 4 { // Two go to each of the other members.
				watches = append(watches, openRawWatch(t, conn, &pb.WatchCreateRequest{Key: []byte("quiet")}))
				watches[len(watches)-1].expectCreated(0)
			}
		})
		g.awaitHealthy()
		streams := pickerCount(t, c, "Watch")
		must(t, c.SetClientFault(otherFollower(t, c, stale), cluster.Fault{Drop: true}))
		eventually(t, setupTimeout, "a stream moves to that member", func() bool { return streams()[slices.Index(c.Members(), stale)] > 0 })
		time.Sleep(2 * time.Second)
		revision := (&watchTest{T: t, admin: leaderOf(t, c).Client()}).put("quiet", "")
		for _, watch := range watches {
			watch.expectEvents(map[int64][]int64{0: {revision}})
		}
	})
}

// Patroni 4 takes an older term for a sign of stale data, and tries its next host.
func TestMemberThatCaughtUpBySnapshotShowsNoOldTermThroughTheGateway(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startForCatchUp(t, cluster.Config{})
		g := grpcGatewayStart(t, c)
		catchUpBySnapshot(t, c, func() {})
		g.awaitHealthy()
		current, err := leaderOf(t, c).Client().Get(t.Context(), "key")
		must(t, err)
		expectTerm := func(r interface{ GetHeader() *pb.ResponseHeader }, err error) {
			if must(t, err); r.GetHeader().GetRaftTerm() < current.Header.RaftTerm {
				t.Errorf("a %T has the term %d, want %d", r, r.GetHeader().GetRaftTerm(), current.Header.RaftTerm)
			}
		}
		conn := rawDial(t, g.address, nil)
		for range 6 {
			expectTerm(pb.NewClusterClient(conn).MemberList(t.Context(), &pb.MemberListRequest{}))
			expectTerm(pb.NewKVClient(conn).Range(t.Context(), &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z"), Serializable: true}))
			expectTerm(openRawWatch(t, conn, &pb.WatchCreateRequest{Key: []byte("key")}).Recv())
			time.Sleep(2 * time.Second)
		}
	})
}
