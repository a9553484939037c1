//go:build acceptance

package acceptance

import (
	"errors"
	"os"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// What a watch can lose depends on the etcd version. QUORUMWISE_WATCH_ETCD is the default of -watch-etcd.
func init() { *watchEtcd = os.Getenv("QUORUMWISE_WATCH_ETCD") }

// nextAcrossOutage returns the next response. If none comes in time, it heals the link to the follower.
func (w *watchTest) nextAcrossOutage(outage time.Duration) clientv3.WatchResponse {
	w.Helper()
	select {
	case r := <-w.events:
		return r
	case <-time.After(outage):
		must(w, w.cluster.SetClientFault(w.follower, cluster.Fault{}))
		return w.next(w.events)
	}
}

// etcd accepts a watch that starts at the compaction revision, but has discarded that revision's PrevKv.
// Releases such as 3.4.23 and 3.5.15 have discarded a delete altogether.
func TestWatchLossOfACompactedDeleteIsReported(t *testing.T) {
	t.Parallel()
	w := startWatchTest(t, cluster.Config{}, clientv3.WithPrevKV())
	w.mustDeliver(w.events, "quiet")
	must(t, w.cluster.Network().Set(w.follower.Name, cluster.ClientHost, cluster.Fault{Drop: true}))
	deleted, err := w.admin.Delete(t.Context(), "quiet")
	must(t, err)
	// The follower reads the PrevKv when it sends the event, which must precede the compaction.
	eventually(t, setupTimeout, "the follower has sent the put and the delete", func() bool {
		sent, err := w.follower.Metric(t.Context(), "etcd_debugging_mvcc_events_total")
		return err == nil && sent >= 2
	})
	_, err = w.admin.Compact(t.Context(), deleted.Header.Revision, clientv3.WithCompactPhysical())
	must(t, err)

	r := w.nextAcrossOutage(5 * time.Second)
	isWhole := len(r.Events) == 1 && r.Events[0].Type == clientv3.EventTypeDelete && string(r.Events[0].PrevKv.GetValue()) == "new"
	if !isWhole && !errors.Is(r.Err(), rpctypes.ErrCompacted) {
		t.Errorf("got %v (%v), want the delete with its PrevKv, or ErrCompacted", r.Events, r.Err())
	}
}

// The restored key is older than the watch, just like a key that has not changed.
func TestWatchLossInARestoreIsReported(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := start(t, cluster.Config{Members: 1, Dir: dir, Etcd: []string{*watchEtcd}})
	w := &watchTest{T: t, admin: c.Members()[0].Client()}
	saved := w.put("quiet", "old")
	b := takeBackup(t, c, dir)
	b.bumpRevision(saved + 10_000)

	app, revision := newClient(t, c.ClientConfig()), w.put("quiet", "new")
	watches := map[string]clientv3.WatchChan{
		"without a revision": app.Watch(t.Context(), "quiet"),
		"after a read":       app.Watch(t.Context(), "quiet", clientv3.WithRev(revision+1)),
		"with an event":      app.Watch(t.Context(), "quiet", clientv3.WithRev(revision)),
	}
	w.next(watches["with an event"])
	b.restore()

	ctx := harnessContext(t, 15*time.Second)
	for _, name := range []string{"with an event", "after a read", "without a revision"} {
		select {
		case r := <-watches[name]:
			if !errors.Is(r.Err(), rpctypes.ErrCompacted) {
				t.Errorf("the watch %s got %v (%v), want ErrCompacted", name, r.Events, r.Err())
			}
		case <-ctx.Done():
			t.Errorf("the watch %s is silent, want ErrCompacted", name)
		}
	}
}

// Before 3.4.31 and 3.5.13, etcd can answer a progress request while a recreated watch is catching up.
// Only such a release puts the client to the test.
func TestWatchLossIsNotHiddenByProgress(t *testing.T) {
	t.Parallel()
	w := startWatchTest(t, cluster.Config{})
	must(t, w.cluster.SetClientFault(w.follower, cluster.Fault{Drop: true}))
	revision := w.put("quiet", "new")
	must(t, w.app.RequestProgress(t.Context()))
	r := w.nextAcrossOutage(1500 * time.Millisecond)
	if len(r.Events) != 1 || r.Events[0].Kv.ModRevision != revision {
		t.Errorf("got %v (%v) at revision %d, want the event of revision %d first", r.Events, r.Err(), r.Header.GetRevision(), revision)
	}
}
