//go:build acceptance

package acceptance

import (
	"fmt"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

var listOp = clientv3.OpGet("list/", clientv3.WithPrefix())

// Each link has one queue, so the checks of a member wait behind its list, and it is ejected again and again. On fuller
// links, some lists still fail: see the exception in package verdict.
func TestListsSucceedOnLinksThatTheyNearlyFill(t *testing.T) {
	t.Parallel()
	for _, size := range []int{300_000, 1_400_000} {
		for _, listTime := range []time.Duration{2 * time.Second, 3 * time.Second} {
			for _, percent := range []int{70, 80} {
				for _, via := range []entry{viaLibrary, viaGateway} {
					t.Run(fmt.Sprintf("%d kB in %v, %d %% full, %v", size/1000, listTime, percent, via), func(t *testing.T) {
						simulate(t, func(t *testing.T) { listOnFullLinks(t, via, size, listTime, percent) })
					})
				}
			}
		}
	}
}

func listOnFullLinks(t *testing.T, via entry, size int, listTime time.Duration, percent int) {
	if bubble == nil {
		t.Skip("only the simulated network has so long a queue")
	}
	c := start(t, cluster.Config{})
	storeValue(t, c, "list/key", size)
	limitResponses(t, c, int(8*float64(size)/listTime.Seconds()), c.Members()...)
	for _, m := range c.Members() {
		bubble.network.UseFIFO(m.Name, cluster.ClientHost)
	}
	cli := via.separateClients(t, c)()
	warmUp(t, clientv3.OpGet("key"), cli)
	interval := listTime * 100 / time.Duration(percent*len(c.Members()))
	callEvery(cli, interval, time.Minute, listOp).expectSuccessWithin(t, fixedRateDeadline, "lists")
}

// The delay rises slowly, so that the follower's late answers become its usual pace before it is ejected.
func TestListsLeaveAnEjectedFollowerThatIsFarFromItsPeers(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		const step, finalDelay, timeToEject = 50 * time.Millisecond, 300 * time.Millisecond, 10 * time.Second
		c := start(t, cluster.Config{})
		cli, follower := via.separateClients(t, c)(), followersOf(t, c)[0]
		warmUp(t, listOp, cli)
		awaitLists := startAtRate(cli, 20, 25*time.Second, listOp)
		for delay := step; delay <= finalDelay; delay += step {
			must(t, c.SetPeerFault(follower, cluster.Fault{Delay: delay}))
			time.Sleep(time.Second)
		}
		awaitLists().startedFrom(timeToEject).expectSuccessWithin(t, 50*time.Millisecond, "lists")
	})
}
