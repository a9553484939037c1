//go:build acceptance

package acceptance

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/lease"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.uber.org/zap"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// writePastRaft restarts a member with writes in its database that no other member has. dir is that of the cluster.
func writePastRaft(t *testing.T, dir string, m *cluster.Member, writes int) {
	m.Etcd().Kill()
	database := backend.NewDefaultBackend(zap.NewNop(), filepath.Join(dir, m.Name, "data", "member", "snap", "db"))
	store := mvcc.NewStore(zap.NewNop(), database, &lease.FakeLessor{}, mvcc.StoreConfig{})
	for range writes {
		store.Put([]byte("only-here"), nil, lease.NoLease)
	}
	must(t, store.Close())
	must(t, database.Close())
	must(t, m.Start())
	must(t, m.Ready(t.Context()))
}

func TestDivergedRevisionsAreReportedUntilTheMemberIsRemoved(t *testing.T) {
	t.Parallel()
	for _, entry := range []incidentEntry{throughLibrary, throughGateway} {
		t.Run(string(entry), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				dir := t.TempDir()
				c := start(t, cluster.Config{Dir: dir})
				ahead := followersOf(t, c)[0]
				writePastRaft(t, dir, ahead, 40)
				a := startIncidentApp(t, c, entry, slog.LevelInfo)
				await := func(text string) {
					t.Helper()
					eventually(t, time.Minute, "the log has "+text, func() bool { return strings.Contains(a.output(), text) })
				}
				warmUp(t, clientv3.OpGet("key"), a.cli)
				for range c.Members() {
					a.watch(t.Context(), 1)
				}
				await("cause=" + string(client.CauseRevisionsDiverged))
				expectAttr(t, onlyLine(t, a.log(), "the members' revisions have diverged"), "msg", "at least 40 ahead")

				injectFault(t, fault.Cut, c, ahead)
				await("the next member has a lower revision")
				if strings.Contains(a.output(), "restore") {
					t.Errorf("the log speaks of a restore:\n%s", a.output())
				}
				must(t, c.Remove(t.Context(), ahead))
				await(`warning resolved" cause=` + string(client.CauseRevisionsDiverged))
			})
		})
	}
}
