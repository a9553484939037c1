//go:build acceptance

package acceptance

import (
	"context"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// jetcd half-closes the stream of a compacted watch, and would report the end of that stream as a second completion.
func TestGRPCGatewayKeepsTheStreamsOfCompactedWatchesOpen(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const watches = 2000
		c := start(t, cluster.Config{Members: 1})
		conn := rawDial(t, grpcGatewayStart(t, c).address, nil)
		w := &watchTest{T: t, admin: leaderOf(t, c).Client()}
		old := w.put("key", "")
		_, err := w.admin.Compact(t.Context(), w.put("key", ""))
		must(t, err)

		var streams []rawWatch
		for range watches {
			streams = append(streams, openRawWatchWith(t.Context(), t, conn, &pb.WatchCreateRequest{Key: []byte("key"), StartRevision: old}))
		}
		var ended atomic.Int32
		for _, stream := range streams {
			stream.expectCreated(0)
			if r := stream.next(); r.CompactRevision == 0 {
				t.Fatalf("got %v, want a compaction", r)
			}
			must(t, stream.CloseSend())
			go func() {
				_, _ = stream.Recv()
				ended.Add(1)
			}()
		}
		time.Sleep(5 * time.Second)
		if n := ended.Load(); n > 0 {
			t.Errorf("%d of %d streams have ended, want none", n, watches)
		}
	})
}

// jetcd 0.7.6 leaves a stream open in each keepAliveOnce.
func TestGRPCGatewayNamesAClientThatLeaksStreams(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const threshold, warning = 5000, "a client has many calls and streams open"
		g := grpcGatewayStart(t, start(t, cluster.Config{Members: 1}))
		leases := pb.NewLeaseClient(rawDial(t, g.address, nil))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		leak := func(streams, wantWarnings int) {
			t.Helper()
			for range streams {
				_, err := leases.LeaseKeepAlive(ctx)
				must(t, err)
			}
			time.Sleep(time.Second)
			if got := strings.Count(g.Output(), warning); got != wantWarnings {
				t.Fatalf("the gateway has warned %d times, want %d", got, wantWarnings)
			}
		}
		leak(threshold-1, 0)
		leak(1, 1)
		leak(100, 1)
		want := regexp.MustCompile(`client=\S+:\d+ user_agent=grpc-go/\S+ open=5000 watch_streams=0 keepalive_streams=5000 limit=10000 remedy=`)
		if !want.MatchString(g.Output()) {
			t.Errorf("the warning does not match %v", want)
		}
	})
}
