//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// rawWatch is a watch stream that nothing resumes on the client's side.
type rawWatch struct {
	pb.Watch_WatchClient
	t *testing.T
}

// openRawWatch sends all requests without waiting for a response.
func openRawWatch(t *testing.T, conn *grpc.ClientConn, creates ...*pb.WatchCreateRequest) rawWatch {
	t.Helper()
	return openRawWatchWith(harnessContext(t, setupTimeout), t, conn, creates...)
}

func openRawWatchWith(ctx context.Context, t *testing.T, conn *grpc.ClientConn, creates ...*pb.WatchCreateRequest) rawWatch {
	t.Helper()
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	must(t, err)
	for _, create := range creates {
		must(t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}))
	}
	return rawWatch{stream, t}
}

func (w rawWatch) next() *pb.WatchResponse {
	w.t.Helper()
	r, err := w.Recv()
	must(w.t, err)
	return r
}

// expectCreated returns the ID of the member that has created the watch.
func (w rawWatch) expectCreated(id int64) uint64 {
	w.t.Helper()
	r := w.next()
	if !r.Created || r.Canceled || r.WatchId != id {
		w.t.Fatalf("got %v, want the creation of watch %d", r, id)
	}
	return r.Header.MemberId
}

func (w rawWatch) expectRefusal(reason string) {
	w.t.Helper()
	if r := w.next(); !r.Created || !r.Canceled || !strings.Contains(r.CancelReason, reason) {
		w.t.Fatalf("got %v, want a refusal with %q", r, reason)
	}
}

// expectEvents reads until each watch has had as many events as it should, and compares their revisions.
// It also checks that only a fragment leaves a revision unfinished.
func (w rawWatch) expectEvents(want map[int64][]int64) {
	w.t.Helper()
	got, inFragments := map[int64][]int64{}, map[int64]bool{}
	for id := range want {
		for len(got[id]) < len(want[id]) || inFragments[id] {
			r := w.next()
			if len(r.Events) == 0 || want[r.WatchId] == nil {
				w.t.Fatalf("got an unexpected response for watch %d: created %t, canceled %t %q", r.WatchId, r.Created, r.Canceled, r.CancelReason)
			}
			if first := r.Events[0].Kv.ModRevision; !inFragments[r.WatchId] && slices.Contains(got[r.WatchId], first) {
				w.t.Fatalf("watch %d got revision %d in two responses", r.WatchId, first)
			}
			for _, e := range r.Events {
				got[r.WatchId] = append(got[r.WatchId], e.Kv.ModRevision)
			}
			inFragments[r.WatchId] = r.Fragment
		}
	}
	for id := range want {
		if !slices.Equal(got[id], want[id]) {
			w.t.Fatalf("watch %d got the revisions %v, want %v", id, got[id], want[id])
		}
	}
}

// asFollower returns the member with the ID, after moving the leadership away from it.
func asFollower(t *testing.T, c *cluster.Cluster, id uint64) *cluster.Member {
	t.Helper()
	if leaderOf(t, c).ID() == id {
		must(t, c.Transfer(t.Context(), followersOf(t, c)[0]))
	}
	return discoveryMember(c.Members(), id)
}

// The client does all that clientv3 does not, and keeps gRPC's limit of 4 MiB per message.
func TestGRPCGatewayResumesTheWatchesOfARawClient(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const assigned, fragmented, whole, canceled = 0, 1000, 7, 1
		c := start(t, cluster.Config{})
		g := grpcGatewayStart(t, c)
		from, to := []byte("large/"), []byte(clientv3.GetPrefixRangeEnd("large/"))
		watch := openRawWatch(t, rawDial(t, g.address, nil),
			&pb.WatchCreateRequest{WatchId: fragmented, Key: from, RangeEnd: to, Fragment: true, PrevKv: true},
			&pb.WatchCreateRequest{WatchId: whole, Key: from, RangeEnd: to},
			&pb.WatchCreateRequest{WatchId: whole, Key: []byte("quiet")},
			&pb.WatchCreateRequest{WatchId: canceled, Key: []byte("quiet")},
			&pb.WatchCreateRequest{Key: []byte("quiet")},
		)
		member := watch.expectCreated(fragmented)
		watch.expectCreated(whole)
		watch.expectRefusal("duplicate watch ID")
		watch.expectCreated(canceled)
		watch.expectCreated(assigned)
		must(t, watch.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: canceled}}}))
		must(t, watch.CloseSend())
		if r := watch.next(); !r.Canceled || r.WatchId != canceled {
			t.Fatalf("got %v, want the end of watch %d", r, canceled)
		}
		follower := asFollower(t, c, member)
		w := &watchTest{T: t, admin: leaderOf(t, c).Client()}

		// While the gateway is frozen it cannot fail over, so the next member has to replay all of this at once.
		must(t, g.Freeze())
		follower.Etcd().Kill()
		var revisions []int64
		for i := range 6 {
			revisions = append(revisions, w.put(fmt.Sprint("large/", i), strings.Repeat("x", 900_000)))
		}
		deleted, err := w.admin.Delete(t.Context(), "large/", clientv3.WithPrefix()) // With the previous values, this one revision exceeds the limit.
		must(t, err)
		revisions = append(revisions, slices.Repeat([]int64{deleted.Header.Revision}, len(revisions))...)
		quiet := w.put("quiet", "")
		must(t, g.Thaw())
		watch.expectEvents(map[int64][]int64{fragmented: revisions, whole: revisions, assigned: {quiet}})

		last := []int64{w.put("large/last", "")}
		watch.expectEvents(map[int64][]int64{fragmented: last, whole: last})
	})
}

func (g *gatewayRun) residentMegabytes() float64 {
	g.t.Helper()
	resp, err := http.Get("http://" + g.metrics + "/metrics")
	must(g.t, err)
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	must(g.t, err)
	_, value, _ := strings.Cut(string(page), "\nprocess_resident_memory_bytes ")
	var bytes float64
	_, err = fmt.Sscan(value, &bytes)
	must(g.t, err)
	return bytes / 1e6
}

// With a single member, both clients share the gateway's connection to it.
func TestGRPCGatewayIsNotHeldUpByAClientThatStopsReading(t *testing.T) {
	t.Parallel()
	const (
		watches, puts, valueBytes = 20, 200, 50_000 // The stuck client is owed 200 MB.
		maxGrowthMegabytes        = 50
	)
	c := start(t, cluster.Config{Members: 1})
	g := grpcGatewayStart(t, c)
	busy := &pb.WatchCreateRequest{Key: []byte("busy")}
	stuck := openRawWatch(t, rawDial(t, g.address, nil), slices.Repeat([]*pb.WatchCreateRequest{busy}, watches)...)
	for id := range int64(watches) {
		stuck.expectCreated(id)
	}
	conn := rawDial(t, g.address, nil)
	other := openRawWatch(t, conn, busy)
	other.expectCreated(0)

	before, ctx := g.residentMegabytes(), harnessContext(t, setupTimeout)
	var revisions []int64
	for range puts {
		put, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: busy.Key, Value: make([]byte, valueBytes)})
		must(t, err)
		other.expectEvents(map[int64][]int64{0: {put.Header.Revision}})
		revisions = append(revisions, put.Header.Revision)
	}
	time.Sleep(time.Second) // A gateway that buffers without a bound would be behind etcd, and still be reading.
	growth := g.residentMegabytes() - before
	t.Logf("the gateway has grown by %.0f MB", growth)
	if growth > maxGrowthMegabytes {
		t.Errorf("want at most %d MB", maxGrowthMegabytes)
	}

	owed := map[int64][]int64{}
	for id := range int64(watches) {
		owed[id] = revisions
	}
	stuck.expectEvents(owed)
}
