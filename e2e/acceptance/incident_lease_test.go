//go:build acceptance

package acceptance

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
	"github.com/quorumwise/quorumwise/e2e/internal/logged"
)

const sessionTTL = 10 * time.Second

func (a *incidentApp) newSession() *concurrency.Session {
	session, err := concurrency.NewSession(a.cli, concurrency.WithTTL(int(sessionTTL/time.Second)))
	must(a.t, err)
	return session
}

func TestLogCountsTheSessionThatAnOutageEnds(t *testing.T) {
	t.Parallel()
	for name, begin := range map[string]func(*cluster.Cluster) (func() error, error){
		"no quorum": fault.CutAll,
		"all down": func(c *cluster.Cluster) (func() error, error) {
			fault.KillAll(c)
			return func() error { return fault.StartAll(context.Background(), c) }, nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateEachLog(t, cluster.Config{}, func(t *testing.T, a *incidentApp) {
				session := a.newSession()
				a.renew(t.Context()) // This lease outlasts the outage.
				time.Sleep(time.Second)
				heal, err := begin(a.cluster)
				must(t, err)
				time.Sleep(15 * time.Second)
				if session.Ctx().Err() == nil {
					t.Fatal("the session has survived")
				}
				must(t, heal())
				expectAttr(t, a.lastSummary(), "lost", "1 lease (overdue)")
				time.Sleep(2 * sessionTTL)
				_ = session.Close() // The lease is gone by now, and must not count again.
				time.Sleep(5 * time.Second)
				expectCount(t, "lost leases", a.log().Total("leases_lost"), 1)
				if failed := a.log().Total("streams_failed"); failed > 2 {
					t.Errorf("the log has %d failed streams, but the application has two keepalive streams", failed)
				}
			})
		})
	}
}

// clientv3 logs in before each stream, so these renewals never reach us.
func TestLogCountsALeaseWhoseRenewalsWaitForALogin(t *testing.T) {
	simulateEachLog(t, cluster.Config{Auth: true, EtcdFlags: []string{"--bcrypt-cost=4"}}, func(t *testing.T, a *incidentApp) {
		lease, err := a.cli.Grant(t.Context(), 10)
		must(t, err)
		must(t, errorOf(a.cli.KeepAliveOnce(t.Context(), lease.ID)))
		setClientFaults(t, a.cluster, a.cluster.Members(), cluster.Fault{Drop: true})
		for range 5 {
			if _, err := a.cli.KeepAliveOnce(harnessContext(t, 3*time.Second), lease.ID); err == nil {
				t.Error("a renewal has succeeded")
			}
		}
		setClientFaults(t, a.cluster, a.cluster.Members(), cluster.Fault{})
		expectAttr(t, a.lastSummary(), "lost", "1 lease (overdue)")
	})
}

func TestSessionThatIsLeftToExpireAndClosedCausesNoLine(t *testing.T) {
	simulateEachLog(t, cluster.Config{}, func(t *testing.T, a *incidentApp) {
		session := a.newSession()
		time.Sleep(sessionTTL)
		session.Orphan()
		time.Sleep(2 * sessionTTL)
		if err := session.Close(); !errors.Is(err, rpctypes.ErrLeaseNotFound) {
			t.Fatalf("got %v, want the lease to be gone", err)
		}
		time.Sleep(30 * time.Second)
		if log := a.log(); len(log) > 0 {
			t.Errorf("the log has %d lines", len(log))
		}
	})
}

func init() { roles["hold-session"] = holdSession }

// holdSession takes an [incidentEntry] and endpoints. Like many programs, it exits when it has lost its session.
func holdSession() {
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stderr, nil)))
	cfg := clientv3.Config{Endpoints: os.Args[2:]}
	if incidentEntry(os.Args[1]) == throughLibrary {
		cfg.DialOptions = client.DialOptions()
	}
	cli, err := clientv3.New(cfg)
	if err != nil {
		log.Fatal(err)
	}
	defer cli.Close()
	session, err := concurrency.NewSession(cli, concurrency.WithTTL(int(sessionTTL/time.Second)))
	if err != nil {
		log.Fatal(err)
	}
	defer session.Close()
	time.Sleep(time.Second)
	fmt.Println("the session runs")
	<-session.Done()
	if incidentEntry(os.Args[1]) == throughGateway {
		// Only a write with the lease tells a gateway that its client has not given the session up on purpose.
		_, _ = cli.Put(context.Background(), "status", "", clientv3.WithLease(session.Lease()))
	}
}

// It needs real time, because only the kernel can stop a program.
func TestLogCountsTheSessionOfAProgramThatWasStopped(t *testing.T) {
	t.Parallel()
	const length = 14 * time.Second
	c := start(t, cluster.Config{})
	gateway := grpcGatewayStart(t, c)
	stopped := func(entry incidentEntry, endpoints ...string) *cluster.Process {
		cmd, err := cluster.Role(c.Network(), cluster.ClientHost, "hold-session", append([]string{string(entry)}, endpoints...)...)
		must(t, err)
		app, err := cluster.Spawn(cmd, filepath.Join(t.TempDir(), "log"))
		must(t, err)
		t.Cleanup(app.Kill)
		eventually(t, setupTimeout, "the session runs", func() bool { return strings.Contains(app.Output(), "the session runs") })
		must(t, app.Freeze())
		return app
	}
	ofGateway := stopped(throughGateway, gateway.plainConfig().Endpoints...)
	ofLibrary := stopped(throughLibrary, c.Endpoints()...)
	began := time.Now()
	time.Sleep(length)
	must(t, errors.Join(ofGateway.Thaw(), ofLibrary.Thaw()))
	for _, output := range []func() string{ofLibrary.Output, gateway.Output} {
		eventually(t, setupTimeout, "a summary has the lease", func() bool { return logged.Parse(output()).Total("leases_lost") == 1 })
		t.Log(output())
	}
	summaries := logged.Parse(ofLibrary.Output()).With(logged.Summary)
	expectAbout(t, summaries[len(summaries)-1], "this_process_stalled_for", length-time.Second, time.Since(began))
}
