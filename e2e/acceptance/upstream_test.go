//go:build acceptance

package acceptance

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/membership"
)

// These tests hold etcd to behaviour that it does not promise. docs/dev/design.md says what relies on it.

func TestEtcdDeniesAReadOnlyWithAQuorum(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Auth: true})
		follower := followersOf(t, c)[0]
		anonymous := rawDial(t, strings.TrimPrefix(follower.Endpoint(), "http://"), nil)
		eventually(t, setupTimeout, "a denied check, which has no header, passes", func() bool {
			report, err := membership.CheckQuorum(harnessContext(t, setupTimeout), anonymous)
			return err == nil && report.Member == 0
		})

		// The follower still knows a leader, so only the ReadIndex can keep it from denying the next check.
		must(t, c.SetPeerFault(follower, cluster.Fault{Drop: true}))
		if _, err := membership.CheckQuorum(harnessContext(t, time.Second), anonymous); err == nil {
			t.Error("a member without a quorum has passed a check")
		}
	})
}

func TestProposalThatEtcdDropsIsRecognized(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		ctx, leader, target := harnessContext(t, setupTimeout), leaderOf(t, c), followersOf(t, c)[0]
		cfg := c.ClientConfig()
		cfg.Endpoints = []string{leader.Endpoint()}
		official, ours := newOfficialClient(t, cfg), newClient(t, cfg)

		// The leader drops proposals until it gives up this transfer, after an election timeout.
		must(t, c.SetPeerFault(target, cluster.Fault{Drop: true}))
		_, _ = official.MoveLeader(harnessContext(t, 200*time.Millisecond), target.ID())
		if _, err := official.Put(ctx, "dropped", ""); err == nil || client.OutcomeUnknown(err) {
			t.Errorf("got %v, want an error with a known outcome", err)
		}
		_, err := ours.Put(ctx, "retried", "")
		must(t, err)
		if countKeys(t, official, "dropped") > 0 {
			t.Error("etcd has applied the dropped write")
		}
	})
}

func TestEtcdHasTheTimersThatWeAssume(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		follower := followersOf(t, c)[0]
		conn := rawDial(t, strings.TrimPrefix(follower.Endpoint(), "http://"), nil)
		must(t, c.SetPeerFault(follower, cluster.Fault{Drop: true}))

		_, _ = membership.CheckQuorum(harnessContext(t, time.Second), conn)
		began := time.Now()
		_, err := pb.NewKVClient(conn).Put(harnessContext(t, time.Minute), &pb.PutRequest{Key: []byte("key")})
		if took := time.Since(began); took.Truncate(time.Second) != 7*time.Second {
			t.Errorf("a write has ended with %v after %v, want the 7 s of rpc.RequestTimeout", err, took)
		}
		if log := follower.Etcd().Output(); !regexp.MustCompile(`"retry-timeout": ?"500ms"`).MatchString(log) {
			t.Errorf("want a retry of the ReadIndex after the 500 ms of timing.ReadRetry:\n%s", log)
		}
	})
}

func TestEtcdAnswersWatchCreationsInOrderAndAsWeDo(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		reasonsAt := func(conn *grpc.ClientConn) (reasons []string) {
			stream, err := pb.NewWatchClient(conn).Watch(harnessContext(t, setupTimeout))
			must(t, err)
			for _, id := range []int64{9, 9, 8} {
				create := &pb.WatchCreateRequest{Key: []byte("key"), WatchId: id}
				must(t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}))
			}
			for _, id := range []int64{9, -1, 8} {
				r, err := stream.Recv()
				if must(t, err); r.WatchId != id {
					t.Errorf("got %v, want the watch ID %d", r, id)
				}
				reasons = append(reasons, r.CancelReason)
			}
			return reasons
		}
		gateway, _ := viaGateway.connect(t, c)
		if got, want := reasonsAt(gateway), reasonsAt(leaderOf(t, c).Client().ActiveConnection()); !slices.Equal(got, want) {
			t.Errorf("the gateway gives the reasons %q, and etcd %q", got, want)
		}
	})
}

func TestEtcdEndsAStreamAfterThreeTimeoutsWithoutALeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		ctx, follower := harnessContext(t, time.Minute), followersOf(t, c)[0]
		conn := rawDial(t, strings.TrimPrefix(follower.Endpoint(), "http://"), nil)
		events := follower.Client().Watch(clientv3.WithRequireLeader(ctx), "key")
		must(t, c.SetPeerFault(follower, cluster.Fault{Drop: true}))
		eventually(t, setupTimeout, "the follower has no leader", func() bool {
			report, err := membership.Status(ctx, conn)
			return err == nil && report.Leader == 0
		})

		// etcd looks once per election timeout, and the first look can come at once.
		lost := time.Now()
		r := <-events
		if took := time.Since(lost).Round(time.Second); took < 2*time.Second || took > 3*time.Second {
			t.Errorf("the watch has ended with %v after %v, want 2 to 3 s", r.Err(), took)
		}
	})
}

// This test needs a real process, because the simulation makes its own metrics.
func TestEtcdHasTheMetricsThatTheShimReads(t *testing.T) {
	t.Parallel()
	page, err := start(t, cluster.Config{Members: 1}).Members()[0].Metrics(harnessContext(t, setupTimeout))
	must(t, err)
	for _, series := range []string{
		"etcd_disk_wal_fsync_duration_seconds_sum ", "etcd_server_is_learner ", "etcd_server_id{server_id=", "etcd_server_version{server_version=",
	} {
		if !strings.Contains(string(page), "\n"+series) {
			t.Errorf("the metrics lack %q", series)
		}
	}
}
