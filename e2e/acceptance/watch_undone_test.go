//go:build acceptance

package acceptance

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// restoreWithoutABump takes a snapshot, and returns the function that restores it. The cluster has gone on by then.
func (w *watchTest) restoreWithoutABump() (restore func()) {
	snapshot, err := w.cluster.Snapshot(w.Context())
	must(w.T, err)
	w.putRepeatedly("other", revisionsLostInARestore)
	return func() {
		fault.KillAll(w.cluster)
		time.Sleep(2 * time.Second)
		must(w.T, w.cluster.Restore(w.Context(), snapshot, cluster.RestoreOptions{}))
		w.admin = leaderOf(w.T, w.cluster).Client()
	}
}

func (w *watchTest) expectCompacted(events clientv3.WatchChan) {
	w.Helper()
	if r := w.nextNews(events); !errors.Is(r.Err(), rpctypes.ErrCompacted) {
		w.Fatalf("got %d events and %v, want the watch to end as compacted", len(r.Events), r.Err())
	}
}

func TestWatchEndsIfARestoreHasUndoneItsRevision(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{})
		w := &watchTest{T: t, cluster: c, admin: leaderOf(t, c).Client()}
		cli := via.opener(t, c)()
		restore := w.restoreWithoutABump()
		events := cli.Watch(t.Context(), "quiet", clientv3.WithCreatedNotify())
		w.next(events)
		w.mustDeliver(events, "quiet")
		restore()
		w.expectCompacted(events)

		// The application reads its keys again, and watches from there.
		current, err := cli.Get(t.Context(), "quiet")
		must(t, err)
		events = cli.Watch(t.Context(), "quiet", clientv3.WithRev(current.Header.Revision+1))
		time.Sleep(time.Second)
		w.mustDeliver(events, "quiet")

		// Some minutes later, a watch may wait for a revision that the old cluster had too.
		time.Sleep(5 * time.Minute)
		future := w.put("other", "") + 3
		events = cli.Watch(t.Context(), "quiet", clientv3.WithRev(future))
		time.Sleep(time.Second)
		w.putRepeatedly("other", 2)
		w.mustDeliver(events, "quiet")
	})
}

// The compaction makes the stopping gateway tell its client a revision from after the snapshot.
func TestWatchEndsIfARestoreUndoesTheRevisionFromAGatewayRestart(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		g, w := grpcGatewayStart(t, c), &watchTest{T: t, cluster: c, admin: leaderOf(t, c).Client()}
		events := newOfficialClient(t, g.plainConfig()).Watch(t.Context(), "q", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		w.next(events)
		restore := w.restoreWithoutABump()
		must(t, errorOf(w.admin.Compact(t.Context(), revisionsLostInARestore/2)))
		time.Sleep(watchProgressAge + time.Second)
		g.Stop(setupTimeout)
		g = grpcGatewayStart(t, c)
		time.Sleep(10 * time.Second)

		restore()
		w.expectCompacted(events)
		eventually(t, setupTimeout, "the log names the remedy", func() bool { return strings.Contains(g.Output(), "--bump-revision") })
	})
}

// After the outage, the cluster could have been restored. The member that comes back first has missed some writes.
func TestWatchThatIsAheadOfAStaleMemberContinues(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{})
		w := &watchTest{T: t, cluster: c, admin: leaderOf(t, c).Client()}
		cli, stale := via.opener(t, c)(), followersOf(t, c)[0]
		stale.Etcd().Kill()
		w.putRepeatedly("other", revisionsLostInARestore)
		ctx, cancel := context.WithCancel(t.Context())
		earlier := cli.Watch(ctx, "quiet", clientv3.WithCreatedNotify())
		w.next(earlier)
		seen := w.put("quiet", "")
		w.next(earlier)
		cancel()

		fault.KillAll(c)
		time.Sleep(2 * time.Second)
		must(t, stale.Start())
		opened := make(chan clientv3.WatchChan, 1)
		go func() { opened <- cli.Watch(t.Context(), "quiet", clientv3.WithRev(seen+1)) }()
		time.Sleep(10 * time.Second)
		for _, m := range c.Members() {
			if m != stale {
				must(t, m.Start())
			}
		}
		time.Sleep(10 * time.Second)
		w.admin = leaderOf(t, c).Client()
		w.mustDeliver(<-opened, "quiet")
	})
}
