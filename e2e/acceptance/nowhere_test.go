//go:build acceptance

package acceptance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// hangsAfter is when these tests give up on a call.
const hangsAfter = 30 * time.Second

var errHangs = errors.New("it hangs")

// timedCall is a call that runs beside others, and what has come of it.
type timedCall struct {
	name string
	run  func() error
	err  error
	took time.Duration
}

func (c *timedCall) String() string {
	return fmt.Sprintf("%v after %v", c.err, c.took.Round(time.Millisecond))
}

// runTogether runs all calls at once. It uses cancel to end those that hang, so that they have no deadline which the gateway could see.
func runTogether(cancel context.CancelFunc, calls []*timedCall) {
	began := time.Now()
	defer time.AfterFunc(hangsAfter, cancel).Stop()
	var running sync.WaitGroup
	for _, call := range calls {
		running.Go(func() {
			call.err = call.run()
			if call.took = time.Since(began); call.took >= hangsAfter {
				call.err = errHangs
			}
		})
	}
	running.Wait()
}

// streamOpener opens a stream and sends its request. The result receives one message.
type streamOpener func(context.Context, *grpc.ClientConn) (receive func() error, err error)

// receiverOf is the result of a streamOpener. It leaves the error of a send to the receiver.
func receiverOf[Response any](stream interface{ Recv() (Response, error) }) func() error {
	return func() error {
		_, err := stream.Recv()
		return err
	}
}

func watchOpener(create *pb.WatchCreateRequest) streamOpener {
	return func(ctx context.Context, conn *grpc.ClientConn) (func() error, error) {
		stream, err := pb.NewWatchClient(conn).Watch(ctx)
		if err != nil {
			return nil, err
		}
		_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
		return receiverOf(stream), nil
	}
}

func keepAliveOpener(lease int64) streamOpener {
	return func(ctx context.Context, conn *grpc.ClientConn) (func() error, error) {
		stream, err := pb.NewLeaseClient(conn).LeaseKeepAlive(ctx)
		if err != nil {
			return nil, err
		}
		_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: lease})
		return receiverOf(stream), nil
	}
}

func openSnapshot(ctx context.Context, conn *grpc.ClientConn) (func() error, error) {
	stream, err := pb.NewMaintenanceClient(conn).Snapshot(ctx, &pb.SnapshotRequest{})
	if err != nil {
		return nil, err
	}
	return receiverOf(stream), nil
}

// receiveAtMost opens a stream, and returns the first error within that many messages.
func (open streamOpener) receiveAtMost(ctx context.Context, conn *grpc.ClientConn, messages int) error {
	receive, err := open(ctx, conn)
	for ; err == nil && messages > 0; messages-- {
		err = receive()
	}
	return err
}

func killAll(members []*cluster.Member) {
	for _, m := range members {
		m.Etcd().Kill()
	}
}

// streamsOfEachKind returns, for each kind of stream with and without require-leader, the reading of one that is
// established now, and the opening of a new one.
func streamsOfEachKind(ctx context.Context, t *testing.T, conn *grpc.ClientConn) (established, fresh []*timedCall) {
	openers := map[string]streamOpener{
		"Watch": watchOpener(&pb.WatchCreateRequest{Key: []byte("quiet")}), "LeaseKeepAlive": keepAliveOpener(grantLease(t, conn)), "Snapshot": openSnapshot,
	}
	for method, open := range openers {
		for name, ctx := range map[string]context.Context{method: ctx, method + " with require-leader": clientv3.WithRequireLeader(ctx)} {
			receive, err := open(ctx, conn)
			must(t, err)
			must(t, receive())
			established = append(established, &timedCall{name: "an established " + name, run: func() (err error) {
				for err == nil {
					err = receive()
				}
				return err
			}})
			fresh = append(fresh, &timedCall{name: "a new " + name, run: func() error { return open.receiveAtMost(ctx, conn, 1) }})
		}
	}
	return established, fresh
}

func TestGatewayStreamsEndWhileAllMembersAreDown(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const limit = 7 * time.Second
		c := start(t, cluster.Config{})
		for i := range 3 { // A snapshot that fits into the buffers would be complete before the crash.
			_, err := leaderOf(t, c).Client().Put(t.Context(), fmt.Sprint("large/", i), strings.Repeat("x", 1<<20))
			must(t, err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		established, fresh := streamsOfEachKind(ctx, t, rawDial(t, grpcGatewayStart(t, c).address, nil))
		expectErrors := func(when string, calls []*timedCall) {
			runTogether(cancel, calls)
			for _, call := range calls {
				if t.Logf("%s, %s: %v", when, call.name, call); status.Code(call.err) != codes.Unavailable || call.took > limit {
					t.Errorf("want Unavailable within %v", limit)
				}
			}
		}

		killAll(c.Members())
		expectErrors("at once", slices.Concat(established, fresh))
		if !t.Failed() {
			time.Sleep(20 * time.Second)
			expectErrors("later", fresh)
		}
	})
}

// The errors that the gateway gives meanwhile must be ones after which clientv3 tries again.
func TestStreamsBehindTheGatewayContinueWhenAllMembersReturn(t *testing.T) {
	t.Parallel()
	for name, hasPasswords := range map[string]bool{"without passwords": false, "with passwords": true} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				const outage, leaseSeconds = 15 * time.Second, 45
				c := startWatchCluster(t, cluster.Config{Auth: hasPasswords})
				cfg := c.ClientConfig()
				cfg.Endpoints = []string{grpcGatewayStart(t, c).address}
				w := watchOnFollower(t, c, newOfficialClient(t, cfg))
				w.mustDeliver(w.events, "quiet") // Before its first event, clientv3 itself resumes a watch one revision too early.
				lease, err := w.app.Grant(t.Context(), leaseSeconds)
				must(t, err)
				renewals, err := w.app.KeepAlive(t.Context(), lease.ID)
				must(t, err)
				<-renewals

				killAll(c.Members())
				time.Sleep(outage)
				for _, m := range c.Members() {
					must(t, m.Start())
				}
				for _, m := range c.Members() {
					must(t, m.Ready(harnessContext(t, setupTimeout)))
				}
				returned := time.Now()
				revision := w.put("quiet", "new")
				if r := w.nextNews(w.events); len(r.Events) != 1 || r.Events[0].Kv.ModRevision != revision {
					t.Errorf("got %v (%v), want the event of revision %d", r.Events, r.Err(), revision)
				}
				t.Logf("the event came %v after the members", time.Since(returned))
				if <-renewals == nil { // clientv3 closes the channel when the TTL has passed.
					t.Error("the lease is no longer renewed")
				}
			})
		})
	}
}

// callsWithoutQuorum returns calls of which a member without a quorum answers some, and refuses the others.
func callsWithoutQuorum(ctx context.Context, conn *grpc.ClientConn, lease int64) []*timedCall {
	key, needingLeader := []byte("key"), clientv3.WithRequireLeader(ctx)
	get := func(ctx context.Context, serializable bool) error {
		_, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: key, Serializable: serializable})
		return err
	}
	history := watchOpener(&pb.WatchCreateRequest{Key: key, StartRevision: 1})
	return []*timedCall{
		{name: "Get", run: func() error { return get(ctx, false) }},
		{name: "Get with require-leader", run: func() error { return get(needingLeader, false) }},
		{name: "serializable Get", run: func() error { return get(ctx, true) }},
		{name: "Put", run: func() error { return rawPut(ctx, conn, "other") }},
		{name: "Watch", run: func() error { return watchOpener(&pb.WatchCreateRequest{Key: key}).receiveAtMost(ctx, conn, 1) }},
		{name: "Watch of history", run: func() error { return history.receiveAtMost(ctx, conn, 2) }},
		{name: "Watch with require-leader", run: func() error { return history.receiveAtMost(needingLeader, conn, 1) }},
		{name: "LeaseKeepAlive", run: func() error { return keepAliveOpener(lease).receiveAtMost(ctx, conn, 1) }},
		{name: "Snapshot", run: func() error { return streamOpener(openSnapshot).receiveAtMost(ctx, conn, 1) }},
	}
}

// isAnswerLike allows for a member that has several errors for having no quorum.
func isAnswerLike(got, direct error) bool {
	if got == nil || direct == nil {
		return got == direct
	}
	return got.Error() == direct.Error() || strings.HasPrefix(status.Convert(got).Message(), "etcdserver: ")
}

// isolateZoneOf leaves the clients with one member, and that member without its peers.
func isolateZoneOf(t *testing.T, c *cluster.Cluster, near *cluster.Member) {
	must(t, c.SetPeerFault(near, cluster.Fault{Drop: true}))
	for _, m := range c.Members() {
		if m != near {
			must(t, c.SetClientFault(m, cluster.Fault{Drop: true}))
		}
	}
}

func TestGatewayInACutOffZoneGivesTheAnswersOfItsMember(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		nearLeads bool
		wait      time.Duration // It is the time from the cut to the calls.
	}{
		"follower/soon": {false, 4 * time.Second}, "follower/later": {false, 20 * time.Second},
		"leader/soon": {true, 4 * time.Second}, "leader/later": {true, 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				const limit = 15 * time.Second // etcd gives a read up after 7 s, and can make it wait as long for the one before.
				c := start(t, cluster.Config{})
				near := followersOf(t, c)[0]
				if tt.nearLeads {
					near = leaderOf(t, c)
				}
				gateway, direct := rawDial(t, grpcGatewayStart(t, c).address, nil), rawDial(t, near.Client().Endpoints()[0], nil)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				must(t, rawPut(ctx, gateway, "key"))
				lease := grantLease(t, gateway)
				time.Sleep(time.Second)

				isolateZoneOf(t, c, near)
				time.Sleep(tt.wait)
				ours, references := callsWithoutQuorum(ctx, gateway, lease), callsWithoutQuorum(ctx, direct, lease)
				runTogether(cancel, slices.Concat(ours, references))
				for i, call := range ours {
					t.Logf("%s: %v (direct: %v)", call.name, call, references[i])
					if !isAnswerLike(call.err, references[i].err) || call.took > limit {
						t.Errorf("want the member's answer within %v", limit)
					}
				}
			})
		})
	}
}

// Each client has an older watch on its stream, which is ahead of the survivor.
func TestNewWatchGetsHistoryFromALaggingSurvivor(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const limit = 7 * time.Second
		c := start(t, cluster.Config{})
		w := &watchTest{T: t, cluster: c, admin: leaderOf(t, c).Client(), follower: followersOf(t, c)[0]}
		atLeader := c.ClientConfig()
		atLeader.Endpoints = []string{leaderOf(t, c).Endpoint()}
		official := newOfficialClient(t, atLeader) // It would not leave the follower by itself.
		clients := map[string]*clientv3.Client{
			"the library": newClient(t, c.ClientConfig()), "the official client": official,
			"a client of the gateway": newOfficialClient(t, grpcGatewayStart(t, c).plainConfig()),
		}
		revision := w.put("key", "old")
		w.sync()
		w.partition()
		time.Sleep(2 * time.Second)
		for name, cli := range clients {
			older := cli.Watch(t.Context(), name, clientv3.WithCreatedNotify())
			must(t, new(w.next(older)).Err())
			w.mustDeliver(older, name)
		}
		official.SetEndpoints(c.Endpoints()...)
		time.Sleep(time.Second)
		killAll(slices.DeleteFunc(c.Members(), func(m *cluster.Member) bool { return m == w.follower }))
		time.Sleep(time.Second)

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var watches []*timedCall
		for name, cli := range clients {
			watches = append(watches, &timedCall{name: name, run: func() error {
				if r := <-cli.Watch(ctx, "key", clientv3.WithRev(revision)); len(r.Events) != 1 || r.Events[0].Kv.ModRevision != revision {
					return fmt.Errorf("got %v (%w)", r.Events, r.Err())
				}
				return nil
			}})
		}
		runTogether(cancel, watches)
		for _, watch := range watches {
			if t.Logf("%s: %v", watch.name, watch); watch.err != nil || watch.took > limit {
				t.Errorf("want the event of revision %d within %v", revision, limit)
			}
		}
	})
}

// The restart could have been a restore, so the watch resumes from before the compaction, as clientv3's own would.
func TestQuietWatchBehindTheGatewayEndsAfterACompactionAndAClusterRestart(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const outage = 10 * time.Second
		c := start(t, cluster.Config{})
		w := watchOnFollower(t, c, newOfficialClient(t, grpcGatewayStart(t, c).plainConfig()), clientv3.WithPrefix())
		w.compact(watchProgressAge + time.Second)
		time.Sleep(time.Second)

		killAll(c.Members())
		time.Sleep(outage)
		for _, m := range c.Members() {
			must(t, m.Start())
		}
		if r := w.nextNews(w.events); !errors.Is(r.Err(), rpctypes.ErrCompacted) {
			t.Errorf("got %d events and %v, want the watch to end as compacted", len(r.Events), r.Err())
		}
	})
}
