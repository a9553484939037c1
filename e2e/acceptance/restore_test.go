//go:build acceptance

package acceptance

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.uber.org/zap"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// backup is a copy of every member's data directory. Like a snapshot, it takes keys, revision and raft
// index back and keeps the IDs. It works with any etcd version, and without etcdutl.
type backup struct {
	t           *testing.T
	cluster     *cluster.Cluster
	live, saved string
}

// dataDir returns where a member keeps its data, given [cluster.Config.Dir].
func dataDir(dir string, m *cluster.Member) string { return filepath.Join(dir, m.Name, "data") }

// takeBackup restarts the cluster, because only the files of a stopped member are consistent.
func takeBackup(t *testing.T, c *cluster.Cluster, dir string) *backup {
	b := &backup{t: t, cluster: c, live: dir, saved: t.TempDir()}
	// A leader that stops last does not wait for a successor.
	for _, m := range append(followersOf(t, c), leaderOf(t, c)) {
		m.Etcd().Stop(setupTimeout)
		must(t, os.CopyFS(dataDir(b.saved, m), os.DirFS(dataDir(b.live, m))))
	}
	b.startMembers()
	return b
}

// bumpRevision has the effect of etcdutl's --bump-revision with --mark-compacted: an empty record at
// the given revision, and a compaction up to it that etcd completes when it starts.
func (b *backup) bumpRevision(to int64) {
	for _, m := range b.cluster.Members() {
		db := backend.NewDefaultBackend(zap.NewNop(), filepath.Join(dataDir(b.saved, m), "member", "snap", "db"))
		tx := db.BatchTx()
		tx.LockOutsideApply()
		tx.UnsafePut(schema.Key, mvcc.RevToBytes(mvcc.Revision{Main: to}, mvcc.NewRevBytes()), nil)
		mvcc.UnsafeSetScheduledCompact(tx, to)
		tx.Unlock()
		must(b.t, db.Close())
	}
}

// restore kills all members and starts them from the backup, which it uses up.
func (b *backup) restore() {
	for _, m := range b.cluster.Members() {
		m.Etcd().Kill()
		must(b.t, os.RemoveAll(dataDir(b.live, m)))
		must(b.t, os.Rename(dataDir(b.saved, m), dataDir(b.live, m)))
	}
	b.startMembers()
}

// startMembers asks for metrics and not for Status, which would carry a token from before the restore.
func (b *backup) startMembers() {
	for _, m := range b.cluster.Members() {
		must(b.t, m.Start())
	}
	ctx := harnessContext(b.t, setupTimeout)
	for _, m := range b.cluster.Members() {
		eventually(b.t, setupTimeout, m.Name+" has a leader", func() bool {
			hasLeader, err := m.Metric(ctx, "etcd_server_has_leader")
			return err == nil && hasLeader == 1
		})
	}
}

// The members refuse the token from before the restore, so the first answer on the new stream is a refusal.
func TestQuietWatchWithAPasswordContinuesAfterARestore(t *testing.T) {
	simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		c := startWatchCluster(t, cluster.Config{Dir: dir, Auth: true})
		b := takeBackup(t, c, dir)
		w := &watchTest{T: t, cluster: c, admin: newOfficialClient(t, c.AdminConfig())}
		w.events = newComparedClient(t, c.ClientConfig()).Watch(t.Context(), "quiet", clientv3.WithPrefix())
		for range 50 {
			w.put("other", "")
		}
		time.Sleep(watchProgressAge)

		b.restore()
		time.Sleep(5 * time.Second)
		w.admin = newOfficialClient(t, c.AdminConfig())
		w.expectEvent(w.events, w.put("quiet", "new"))
	})
}
