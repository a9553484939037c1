//go:build acceptance

package acceptance

import (
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// A cache does this to serve a consistent list. Both followers learn of each commit 2 ms after the leader.
func TestGRPCGatewayPromptlyReportsProgressThroughTheClientsRead(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startWatchCluster(t, cluster.Config{})
		must(t, c.SetPeerFault(leaderOf(t, c), cluster.Fault{Delay: 2 * time.Millisecond}))
		cli, ctx := viaGateway.opener(t, c)(), harnessContext(t, setupTimeout)
		for range 2 * len(c.Members()) { // The streams stay open, so each member gets two.
			watcher := clientv3.NewWatcher(cli)
			events := watcher.Watch(ctx, "quiet")
			time.Sleep(100 * time.Millisecond)
			must(t, errorOf(cli.Put(ctx, "key", "value")))
			read, err := cli.Get(ctx, "key", clientv3.WithSerializable())
			must(t, err)
			asked := time.Now()
			must(t, watcher.RequestProgress(ctx))
			reported := (&watchTest{T: t}).next(events).Header.GetRevision()
			if took := time.Since(asked); reported < read.Header.Revision || took > 90*time.Millisecond {
				t.Errorf("the first notification has the revision %d after %v, want %d before a cache asks again", reported, took, read.Header.Revision)
			}
		}
	})
}
