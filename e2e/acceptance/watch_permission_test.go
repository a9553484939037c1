//go:build acceptance

package acceptance

import (
	"errors"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

func startRevokedWatch(t *testing.T) (*watchTest, clientv3.WatchChan) {
	c := startWatchCluster(t, cluster.Config{Auth: true})
	return revokeWatch(t, c, newComparedClient(t, c.ClientConfig()))
}

// revokeWatch adds a watch to the stream, and then leaves the user only the prefix "quiet". etcd checks
// the permission only when it creates a watch, so the returned one works but cannot be created again.
func revokeWatch(t *testing.T, c *cluster.Cluster, app *clientv3.Client) (*watchTest, clientv3.WatchChan) {
	w := watchOnFollower(t, c, app, clientv3.WithPrefix())
	revoked := w.app.Watch(t.Context(), "revoked", clientv3.WithPrefix())
	_, err := w.admin.RoleGrantPermission(t.Context(), cluster.AppUser, "quiet", clientv3.GetPrefixRangeEnd("quiet"), clientv3.PermissionType(clientv3.PermRead))
	must(t, err)
	const unbounded = "\x00"
	_, err = w.admin.RoleRevokePermission(t.Context(), cluster.AppUser, unbounded, unbounded)
	must(t, err)
	w.sync()
	return w, revoked
}

// compactBeforeFailover compacts past the last event of w.events, which can then be resumed only from a
// progress reply. etcd 3.4.23 has no reliable ones, so on 3.4 the watch gets an event after the compaction.
func (w *watchTest) compactBeforeFailover() {
	w.compact(watchProgressAge)
	status, err := w.admin.Status(w.Context(), w.admin.Endpoints()[0])
	must(w, err)
	if strings.HasPrefix(status.Version, "3.4.") {
		w.mustDeliver(w.events, "quiet")
	}
}

func (w *watchTest) mustBeDenied(events clientv3.WatchChan, timeout time.Duration) {
	w.Helper()
	select {
	case r := <-events:
		if !errors.Is(r.Err(), rpctypes.ErrPermissionDenied) {
			w.Errorf("the revoked watch got %v (%v), want ErrPermissionDenied", r.Events, r.Err())
		}
	case <-time.After(timeout):
		w.Errorf("the revoked watch is silent for %v, want ErrPermissionDenied", timeout)
	}
}

func TestWatchWithARevokedPermissionSurvivesAStall(t *testing.T) {
	t.Parallel()
	w, revoked := startRevokedWatch(t)
	w.compact(watchProgressAge)
	w.freeze(func() {})
	w.mustDeliver(w.events, "quiet")
	w.mustDeliver(revoked, "revoked")
}

func TestWatchWithARevokedPermissionEndsAloneInACrash(t *testing.T) {
	t.Parallel()
	w, revoked := startRevokedWatch(t)
	w.compactBeforeFailover()
	w.follower.Etcd().Kill()
	w.mustDeliver(w.events, "quiet")
	w.mustBeDenied(revoked, 5*time.Second)
	w.mustDeliver(w.events, "quiet")
}

func TestWatchWithARevokedPermissionEndsAloneInAPartition(t *testing.T) {
	t.Parallel()
	w, revoked := startRevokedWatch(t)
	w.compactBeforeFailover()
	w.partition()
	w.mustDeliver(w.events, "quiet")
	if testing.Short() {
		return // The client waits for 30 s for the only member that still serves the revoked watch.
	}
	w.mustBeDenied(revoked, 40*time.Second)
	w.mustDeliver(w.events, "quiet")
}
