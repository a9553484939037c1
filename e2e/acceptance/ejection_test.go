//go:build acceptance

package acceptance

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// The replay of a long history stalls whichever member a client is at. The relay then closes the connection, and the
// client starts again at the next member. Without the rule "cascade", that never ends.
func TestWorkThatStallsEachMemberFinishesBehindTheRelay(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const work, attempts = 900 * time.Millisecond, 8
		c := start(t, cluster.Config{})
		g := gatewayStart(t, c, []string{followersOf(t, c)[0].Endpoint(), followersOf(t, c)[1].Endpoint()})
		g.await("/health", " healthy", 2)
		cli, _ := g.connect()
		current := func() uint64 {
			resp, err := cli.Get(harnessContext(t, setupTimeout), "key")
			must(t, err)
			return resp.Header.MemberId
		}
		members := make(map[uint64]*cluster.Member)
		for _, m := range c.Members() {
			members[m.ID()] = m
		}
		var thaws sync.WaitGroup
		defer thaws.Wait()
		for range attempts {
			id := current()
			must(t, members[id].Etcd().Freeze())
			thaws.Go(func() {
				time.Sleep(work)
				if err := members[id].Etcd().Thaw(); err != nil {
					t.Error(err)
				}
			})
			if current() == id {
				return
			}
		}
		t.Errorf("the client was moved in each of %d attempts", attempts)
	})
}

// New clients do not know how long the leader takes. Without the rule steppedDownSlowly, they give up their writes in
// about every third handover, while the old leader is still syncing them.
func TestFirstWritesOutlastTheHandoverOfASlowLeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{SlowDisks: true})
		for handover := range 10 {
			if failed := firstWritesInAHandover(t, c); failed > 0 {
				t.Errorf("%d Puts failed in handover %d", failed, handover)
			}
		}
	})
}

// firstWritesInAHandover has new clients write one after another to a leader that has become slow and then hands over.
// It returns how many of them have failed.
func firstWritesInAHandover(t *testing.T, c *cluster.Cluster) int32 {
	leader, successor := leaderOf(t, c), followersOf(t, c)[0]
	var fleet []*clientv3.Client
	for range 11 {
		cli := newClient(t, c.ClientConfig())
		defer cli.Close()
		fleet = append(fleet, cli)
	}
	time.Sleep(2 * time.Second)
	must(t, leader.SlowDisk(400*time.Millisecond))
	var writers sync.WaitGroup
	var failed atomic.Int32
	for _, cli := range fleet {
		writers.Go(func() {
			if _, err := cli.Put(harnessContext(t, 10*time.Second), "key", "value"); err != nil {
				failed.Add(1)
			}
		})
		time.Sleep(100 * time.Millisecond)
	}
	must(t, c.Transfer(t.Context(), successor))
	writers.Wait()
	must(t, leader.SlowDisk(0))
	return failed.Load()
}
