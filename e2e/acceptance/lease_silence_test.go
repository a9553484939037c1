//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// keyHolders are clients with one lease each. They record when clientv3 gives a lease up, and when etcd deletes its key.
type keyHolders struct {
	prefix string
	keys   []string

	mu               sync.Mutex // Guards the following.
	givenUp, deleted map[string]time.Time
}

func newKeyHolders(t *testing.T, c *cluster.Cluster, prefix string) *keyHolders {
	h := &keyHolders{prefix: prefix, givenUp: map[string]time.Time{}, deleted: map[string]time.Time{}}
	deletions := leaderOf(t, c).Client().Watch(t.Context(), prefix, clientv3.WithPrefix(), clientv3.WithFilterPut())
	go func() {
		for r := range deletions {
			for _, e := range r.Events {
				h.record(h.deleted, string(e.Kv.Key))
			}
		}
	}()
	return h
}

func (h *keyHolders) record(times map[string]time.Time, key string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	times[key] = time.Now()
}

func (h *keyHolders) add(t *testing.T, cli *clientv3.Client) {
	const ttl = 10
	key := fmt.Sprint(h.prefix, len(h.keys))
	h.keys = append(h.keys, key)
	lease, err := cli.Grant(t.Context(), ttl)
	must(t, err)
	must(t, errorOf(cli.Put(t.Context(), key, "", clientv3.WithLease(lease.ID))))
	responses, err := cli.KeepAlive(context.Background(), lease.ID)
	must(t, err)
	go func() {
		for range responses {
		}
		h.record(h.givenUp, key)
	}()
}

// outcome returns how many leases are lost, and the longest time for which a holder has gone on without its key.
func (h *keyHolders) outcome() (lost int, overrun time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, key := range h.keys {
		givenUp, hasGivenUp := h.givenUp[key]
		deleted, isDeleted := h.deleted[key]
		if hasGivenUp || isDeleted {
			lost++
		}
		if !hasGivenUp {
			givenUp = time.Now()
		}
		if isDeleted {
			overrun = max(overrun, givenUp.Sub(deleted))
		}
	}
	return lost, overrun
}

// holdUpReplies starts 60 holders of the entry and 60 direct ones, in pairs that cover all phases of a renewal. It then holds up
// the replies of all members, while requests arrive, and returns after the given time with that fault still in place.
func holdUpReplies(t *testing.T, c *cluster.Cluster, via entry, length time.Duration) (ours, direct *keyHolders) {
	ours, direct = newKeyHolders(t, c, "ours/"), newKeyHolders(t, c, "direct/")
	open := via.opener(t, c)
	for range 60 {
		ours.add(t, open())
		direct.add(t, newOfficialClient(t, c.ClientConfig()))
		time.Sleep(59 * time.Millisecond)
	}
	time.Sleep(10 * time.Second)
	for _, m := range c.Members() {
		injectFault(t, fault.RepliesLost, c, m)
	}
	time.Sleep(length)
	return ours, direct
}

func TestHolderOutlivesItsLeaseNoLongerThanADirectOne(t *testing.T) {
	t.Parallel()
	const directOverrun = time.Second // clientv3 looks at its deadlines only that often.
	const replyTime = 100 * time.Millisecond
	for name, calm := range map[string]time.Duration{"only the replies arrive": 0, "the network works for 1.5 s": 1500 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			simulateWithEachEntry(t, func(t *testing.T, via entry) {
				c := start(t, cluster.Config{})
				ours, direct := holdUpReplies(t, c, via, 6*time.Second)
				if calm > 0 {
					setAllClientFaults(t, c, cluster.Fault{})
					time.Sleep(calm)
				} else {
					for _, m := range c.Members() {
						injectFault(t, fault.RequestsLost, c, m)
						must(t, c.Network().Set(m.Name, cluster.ClientHost, cluster.Fault{}))
					}
					time.Sleep(replyTime)
				}
				setAllClientFaults(t, c, cluster.Fault{Drop: true})
				time.Sleep(20 * time.Second)
				lost, overrun := ours.outcome()
				_, ofDirect := direct.outcome()
				t.Logf("a holder has gone on for %v without its key, and a direct one for %v", overrun, ofDirect)
				if lost != len(ours.keys) || overrun > directOverrun {
					t.Errorf("%d leases have ended, and a holder has outlived its lease by %v", lost, overrun)
				}
			})
		})
	}
}

func TestHeldUpRepliesCostNoMoreLeasesThanOnDirectConnections(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{})
		ours, direct := holdUpReplies(t, c, via, 7500*time.Millisecond)
		setAllClientFaults(t, c, cluster.Fault{})
		time.Sleep(20 * time.Second)
		lost, overrun := ours.outcome()
		ofDirect, _ := direct.outcome()
		t.Logf("%d leases are lost, and %d on direct connections", lost, ofDirect)
		if lost > ofDirect || overrun > 0 {
			t.Errorf("%d more leases are lost, and a holder has outlived its lease by %v", lost-ofDirect, overrun)
		}
	})
}

// The follower can renew 50 leases a second, and is asked for twice as many. Further renewals would push some beyond their TTL.
func TestShortOutageCostsNoLeaseInAFollowersQueue(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const count, ttl = 320, 10 * time.Second
		c := start(t, cluster.Config{})
		follower, cfg := followersOf(t, c)[0], c.ClientConfig()
		cfg.Endpoints, cfg.Logger = []string{follower.Endpoint()}, zap.NewNop()
		h := &leaseHolder{t: t, cli: newClient(t, cfg)}
		for range count {
			h.add(1, ttl)
			time.Sleep(ttl / 3 / count)
		}
		setPeerRTT(t, c, 20*time.Millisecond)
		time.Sleep(2 * ttl)
		for range 3 {
			must(t, c.SetClientFault(follower, cluster.Fault{Drop: true}))
			time.Sleep(time.Second)
			must(t, c.SetClientFault(follower, cluster.Fault{}))
			time.Sleep(ttl)
		}
		expectNoLoss(t, leaderOf(t, c), h)
	})
}
