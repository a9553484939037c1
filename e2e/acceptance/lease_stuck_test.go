//go:build acceptance

package acceptance

import (
	"sync"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// The writes wait for etcd's request timeout, which is longer than the lease lasts.
func TestNewKeepaliveStreamLeavesAConnectionThatWaitingWritesHaveFilled(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{EtcdFlags: []string{"--max-concurrent-streams=128"}})
		cli, ctx := via.separateClients(t, c)(), harnessContext(t, 2*time.Minute)
		time.Sleep(30 * time.Second)
		lease, err := cli.Grant(ctx, 6)
		must(t, err)
		must(t, errorOf(cli.Put(ctx, "before", "")))

		defer injectFault(t, fault.Frozen, c, leaderOf(t, c))()
		var writes sync.WaitGroup
		defer writes.Wait()
		for range 200 {
			writes.Go(func() { _, _ = cli.Put(ctx, "key", "") })
		}
		time.Sleep(20 * time.Millisecond)
		responses, err := cli.KeepAlive(ctx, lease.ID)
		must(t, err)
		if <-responses == nil {
			t.Error("the lease was given up without a renewal")
		}
	})
}

func TestTimeToLiveLeavesAFollowerThatCannotForward(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{})
		cli := via.separateClients(t, c)()
		lease, err := leaderOf(t, c).Client().Grant(t.Context(), 3600)
		must(t, err)
		time.Sleep(10 * time.Second)
		must(t, c.SetPeerFault(followersOf(t, c)[0], cluster.Fault{DropRequests: true}))
		for range 4 {
			time.Sleep(20 * time.Second)
			must(t, errorOf(cli.TimeToLive(harnessContext(t, advisedDeadline), lease.ID)))
		}
	})
}
