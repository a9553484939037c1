//go:build acceptance

package acceptance

import (
	"context"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// anonymousContext ends with the context of a Watcher, but has neither its type nor its odd deadline.
type anonymousContext struct{ context.Context }

func (anonymousContext) Deadline() (time.Time, bool) { return time.Time{}, false }

// newHidingClient has an interceptor that hides the context of its Watcher. With -official it lacks our options.
func newHidingClient(t *testing.T, c *cluster.Cluster) *clientv3.Client {
	t.Helper()
	hide := func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		return open(anonymousContext{ctx}, desc, cc, method, opts...)
	}
	cfg := c.ClientConfig()
	cfg.DialOptions = append(slices.Clip(cfg.DialOptions), grpc.WithChainStreamInterceptor(hide))
	if !*useOfficial {
		cfg.DialOptions = append(cfg.DialOptions, client.DialOptions()...)
	}
	return newOfficialClient(t, cfg)
}

func TestHiddenWatcherContextKeepsAQuietWatchThroughAStall(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const stall = 1200 * time.Millisecond
		c := start(t, cluster.Config{})
		w := watchOnFollower(t, c, newHidingClient(t, c))
		w.compact(watchProgressAge)
		must(t, w.follower.Etcd().Freeze())
		time.Sleep(stall)
		must(t, w.follower.Etcd().Thaw())
		time.Sleep(time.Second)
		w.mustDeliver(w.events, "quiet")
		t.Logf("the watch has survived a stall of %v", stall)
	})
}
