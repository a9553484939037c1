//go:build acceptance

package acceptance

import (
	"log/slog"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

func TestLogSaysThatAFutureWatchHoldsAQuietOneAtAnEjectedMember(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		entry    incidentEntry
		compacts bool
		lines    int
	}{"library": {throughLibrary, true, 1}, "gateway": {throughGateway, true, 1}, "no compaction": {throughLibrary, false, 0}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{})
				a, admin, ctx := startIncidentApp(t, c, tt.entry, slog.LevelInfo), leaderOf(t, c).Client(), t.Context()
				created := <-a.cli.Watch(ctx, "quiet/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
				<-a.cli.Watch(ctx, "future", clientv3.WithRev(1000), clientv3.WithCreatedNotify())
				for range 5 {
					must(t, errorOf(admin.Put(ctx, "other", "value")))
				}
				time.Sleep(4 * time.Second) // A progress reply would have advanced the quiet watch by now.
				if tt.compacts {
					must(t, errorOf(admin.Compact(ctx, created.Header.Revision+4)))
				}
				injectFault(t, fault.Cut, c, discoveryMember(c.Members(), created.Header.MemberId))
				time.Sleep(8 * time.Second)
				held := a.log().With("a quiet watch cannot leave its ejected member")
				expectCount(t, "lines about a held watch", len(held), tt.lines)
				for _, line := range held {
					expectAttr(t, line, "reason", "future_revision")
				}
			})
		})
	}
}
