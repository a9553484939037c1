//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// These tests use the watch protocol in ways that etcd allows, and expect the same from the gateway.

func createRequest(key string) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte(key)}}}
}

func cancelRequest(id int64) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}}}
}

func progressRequest() *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
}

// watchAndHalfClose uses a stream for one watch, and leaves it open in the direction of the client.
func watchAndHalfClose(ctx context.Context, conn *grpc.ClientConn) error {
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return err
	}
	for _, request := range []*pb.WatchRequest{createRequest("quiet"), cancelRequest(0)} {
		_ = stream.Send(request) // Recv has the cause of a failure.
		if _, err := stream.Recv(); err != nil {
			return err
		}
	}
	return stream.CloseSend()
}

func TestGRPCGatewayServesAConnectionWithManyHalfClosedStreams(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const streams, atOnce = 10_200, 100
		conn := rawDial(t, grpcGatewayStart(t, start(t, cluster.Config{Members: 1})).address, nil)
		ctx := harnessContext(t, setupTimeout)
		var watching errgroup.Group
		watching.SetLimit(atOnce)
		for i := range streams {
			watching.Go(func() error {
				if err := watchAndHalfClose(ctx, conn); err != nil {
					return fmt.Errorf("stream %d: %w", i, err)
				}
				return nil
			})
		}
		watchErr := watching.Wait()
		_, getErr := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("key")})
		if t.Logf("%d watches: %v; then a Get: %v", streams, watchErr, getErr); watchErr != nil || getErr != nil {
			t.Error("want no error")
		}
	})
}

// Without a gateway, the client's connection would not have broken.
func TestGRPCGatewayRestartKeepsAQuietWatch(t *testing.T) {
	t.Parallel()
	for name, quietFor := range map[string]time.Duration{"old writes": watchProgressAge, "fresh writes": 0} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{})
				g := grpcGatewayStart(t, c)
				w := watchOnFollower(t, c, newOfficialClient(t, g.plainConfig()), clientv3.WithPrefix())
				w.compact(quietFor)
				w.sync()
				g.Stop(setupTimeout)
				grpcGatewayStart(t, c)

				revision := w.put("quiet", "new")
				r := w.next(w.events)
				for r.IsProgressNotify() {
					r = w.next(w.events)
				}
				t.Logf("after the restart, the watch has %d events and the error %v", len(r.Events), r.Err())
				if len(r.Events) != 1 || r.Events[0].Kv.ModRevision != revision {
					t.Errorf("want the event of revision %d", revision)
				}
			})
		})
	}
}

// earlyRequest is a request that follows create requests at once.
type earlyRequest struct {
	earlierWatches int64 // They are on the stream and have been answered.
	creates        int
	request        *pb.WatchRequest
	isAnswer       func(*pb.WatchResponse) bool
}

// latency returns how long the answer takes, or an error if none comes.
func (e earlyRequest) latency(t *testing.T, address string) (time.Duration, error) {
	t.Helper()
	watch := openRawWatchWith(harnessContext(t, 10*time.Second), t, rawDial(t, address, nil))
	for id := range e.earlierWatches {
		must(t, watch.Send(createRequest("earlier")))
		watch.expectCreated(id)
	}
	began := time.Now()
	for range e.creates {
		must(t, watch.Send(createRequest("quiet")))
	}
	must(t, watch.Send(e.request))
	for {
		if r, err := watch.Recv(); err != nil || e.isAnswer(r) {
			return time.Since(began), err
		}
	}
}

// worstLatency tries several times, because the request races with the creation.
func (e earlyRequest) worstLatency(t *testing.T, address string) (worst time.Duration, _ error) {
	t.Helper()
	for range 20 {
		latency, err := e.latency(t, address)
		if err != nil {
			return latency, err
		}
		worst = max(worst, latency)
	}
	return worst, nil
}

func TestGRPCGatewayAnswersARequestThatPrecedesCreated(t *testing.T) {
	t.Parallel()
	const maxDelay = 200 * time.Millisecond
	endsWatch := func(id int64) func(*pb.WatchResponse) bool {
		return func(r *pb.WatchResponse) bool { return r.Canceled && !r.Created && r.WatchId == id }
	}
	isProgressReply := func(r *pb.WatchResponse) bool { return !r.Created && r.WatchId == clientv3.InvalidWatchID }
	for name, early := range map[string]earlyRequest{
		"cancel of the first watch":    {creates: 1, request: cancelRequest(0), isAnswer: endsWatch(0)},
		"cancel of a later watch":      {earlierWatches: 2, creates: 2, request: cancelRequest(3), isAnswer: endsWatch(3)},
		"progress of the first watch":  {creates: 1, request: progressRequest(), isAnswer: isProgressReply},
		"progress of the first three":  {creates: 3, request: progressRequest(), isAnswer: isProgressReply},
		"progress after other watches": {earlierWatches: 2, creates: 1, request: progressRequest(), isAnswer: isProgressReply},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{})
				g := grpcGatewayStart(t, c)
				direct, err := early.worstLatency(t, strings.TrimPrefix(leaderOf(t, c).Endpoint(), "http://"))
				must(t, err)
				ours, err := early.worstLatency(t, g.address)
				if t.Logf("etcd answers after %v, and the gateway after %v (%v)", direct, ours, err); err != nil || ours > direct+maxDelay {
					t.Errorf("want the answer at most %v later", maxDelay)
				}
			})
		})
	}
}
