//go:build acceptance

package acceptance

import (
	"fmt"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// A member that catches up by snapshot cancels its quiet watches as compacted. The gateway cannot create them again
// with an expired token, and must leave that to the client instead of passing on the compaction.
func TestAgedQuietWatchOutlastsACatchUpBySnapshot(t *testing.T) {
	simulate(t, func(t *testing.T) {
		flags := []string{fmt.Sprint("--auth-token-ttl=", tokenLifetime.Seconds()), "--snapshot-catchup-entries=10"}
		c := startWatchCluster(t, cluster.Config{Auth: true, EtcdFlags: flags})
		cfg := gatewayClientConfig(t, c)
		w := &watchTest{T: t, cluster: c, admin: leaderOf(t, c).Client(), follower: followersOf(t, c)[0]}
		var watches []clientv3.WatchChan
		for range 6 { // The gateway spreads them over the members.
			events := newOfficialClient(t, cfg).Watch(t.Context(), "quiet", clientv3.WithCreatedNotify())
			must(t, new(w.next(events)).Err())
			watches = append(watches, events)
		}
		w.compact(0)
		w.put("other", "")
		time.Sleep(pastTokenLifetime)
		atLeader := c.AdminConfig()
		atLeader.Endpoints = leaderOf(t, c).Client().Endpoints()
		w.admin = newOfficialClient(t, atLeader)

		w.partition() // It is too short for an ejection.
		var writers errgroup.Group
		writers.SetLimit(64)
		for range 1500 {
			writers.Go(func() error { _, err := w.admin.Put(t.Context(), "other", ""); return err })
		}
		must(t, writers.Wait())
		must(t, c.SetPeerFault(w.follower, cluster.Fault{}))
		time.Sleep(5 * time.Second)

		w.put("quiet", "new")
		var ended failures
		for _, events := range watches {
			ended = append(ended, new(w.nextNews(events)).Err())
		}
		ended.expectNone(t, "watches")
	})
}
