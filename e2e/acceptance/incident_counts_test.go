//go:build acceptance

package acceptance

import (
	"context"
	"log/slog"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
	"github.com/quorumwise/quorumwise/e2e/internal/logged"
)

// withoutQuorum runs do while the members are partitioned from each other, and have had the time to notice that.
func withoutQuorum(t *testing.T, c *cluster.Cluster, do func()) {
	for _, f := range []cluster.Fault{{Drop: true}, {}} {
		for _, m := range c.Members() {
			must(t, c.SetPeerFault(m, f))
		}
		if time.Sleep(3 * time.Second); f.Drop {
			do()
		}
	}
}

// Each case returns what the summary has to list as lost, which is what the application has seen.
func TestSummaryCountsWhatTheApplicationHasLost(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*testing.T, *incidentApp) string{
		"a read that clientv3 sends a hundred times": func(t *testing.T, a *incidentApp) string {
			withoutQuorum(t, a.cluster, func() {
				if _, err := a.cli.Get(clientv3.WithRequireLeader(t.Context()), "key"); err == nil {
					t.Error("the read has succeeded")
				}
			})
			return "1 read (no_leader)"
		},
		"reads that clientv3 does not send again": func(t *testing.T, a *incidentApp) string {
			fault.KillAll(a.cluster)
			for range 3 {
				time.Sleep(time.Second)
				if _, err := pb.NewKVClient(a.cli.ActiveConnection()).Range(t.Context(), &pb.RangeRequest{Key: []byte("key")}); err == nil {
					t.Error("the read has succeeded")
				}
			}
			must(t, fault.StartAll(t.Context(), a.cluster))
			return "3 read (unavailable)"
		},
		"a single renewal": func(t *testing.T, a *incidentApp) string {
			lease, err := a.cli.Grant(t.Context(), 60)
			must(t, err)
			withoutQuorum(t, a.cluster, func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				if _, err := a.cli.KeepAliveOnce(ctx, lease.ID); err == nil {
					t.Error("the renewal has succeeded")
				}
			})
			return "1 keepalive_stream (deadline)"
		},
		"a lease that clientv3 gives up": func(t *testing.T, a *incidentApp) string {
			lease, err := a.cli.Grant(t.Context(), 5)
			must(t, err)
			renewals, err := a.cli.KeepAlive(t.Context(), lease.ID)
			must(t, err)
			<-renewals
			for _, f := range []cluster.Fault{{Drop: true}, {}} {
				for _, m := range a.cluster.Members() {
					must(t, a.cluster.SetClientFault(m, f))
				}
				time.Sleep(7 * time.Second)
			}
			for range renewals {
			}
			return "1 lease (expired)"
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				a := startIncidentApp(t, start(t, cluster.Config{}), throughLibrary, slog.LevelInfo)
				a.watch(t.Context(), 1)
				time.Sleep(2 * time.Second)
				want := lose(t, a)
				time.Sleep(15 * time.Second)
				if summary := onlyLine(t, a.log(), logged.Summary); summary.Attrs["lost"] != want {
					t.Errorf("want %q as lost: %s", want, summary.Text)
				}
			})
		})
	}
}
