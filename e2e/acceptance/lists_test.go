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

// fullLinks is a load of lists. Each link has one queue, so the checks of a member wait behind its list, and it is ejected
// again and again.
type fullLinks struct {
	size     int
	listTime time.Duration
	percent  int
}

func TestListsSucceedOnLinksThatTheyNearlyFill(t *testing.T) {
	t.Parallel()
	for _, load := range []fullLinks{{300_000, 3 * time.Second, 70}, {300_000, 3 * time.Second, 80}, {1_400_000, 2 * time.Second, 70}} {
		t.Run(fmt.Sprintf("%d kB in %v, %d %% full", load.size/1000, load.listTime, load.percent), func(t *testing.T) {
			simulateWithEachEntry(t, func(t *testing.T, via entry) {
				lists := load.run(t, via)
				if t.Log(lists); len(lists.failed()) > len(lists)/10 {
					t.Error("want at most a tenth to fail")
				}
			})
		})
	}
}

func (l fullLinks) run(t *testing.T, via entry) callResults {
	if bubble == nil {
		t.Skip("only the simulated network has so long a queue")
	}
	c := start(t, cluster.Config{})
	storeValue(t, c, "list/key", l.size)
	limitResponses(t, c, int(8*float64(l.size)/l.listTime.Seconds()), c.Members()...)
	for _, m := range c.Members() {
		bubble.network.UseFIFO(m.Name, cluster.ClientHost)
	}
	cli := via.separateClients(t, c)()
	warmUp(t, clientv3.OpGet("key"), cli)
	return callEvery(cli, l.listTime*100/time.Duration(l.percent*len(c.Members())), time.Minute, listOp)
}

// With distant members, the leader always has many reads of one key in flight. The lists need its link all the same.
func TestListsUseAllLinksBesideReadsOfOneKey(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const size, length = 200_000, 15 * time.Second
		c := start(t, cluster.Config{})
		storeValue(t, c, "list/key", size)
		for _, m := range c.Members() {
			must(t, c.SetPeerFault(m, cluster.Fault{Delay: 40 * time.Millisecond}))
		}
		limitResponses(t, c, 8*size*2, c.Members()...) // Each link carries two lists a second.
		cli, get := newComparedClient(t, c.ClientConfig()), clientv3.OpGet("key")
		warmUp(t, get, cli)
		awaitGets := startAtRate(cli, 100, length, get)
		callAtRate(cli, 5, length, listOp).expectSuccessWithin(t, 2*time.Second, "lists")
		awaitGets()
	})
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
