//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"go.uber.org/zap"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/logged"
)

// incidentEntry is how the application of an incident reaches etcd.
type incidentEntry string

const (
	throughGateway incidentEntry = "gateway"
	throughLibrary incidentEntry = "library"
	throughRelay   incidentEntry = "relay"
)

// No log may show these.
const secretKey, secretValue = "secret-key", "secret-value"

// The application has several streams of each kind, so that every member gets one.
const streamsPerKind, watchesPerStream = 3, 2

// incidentApp is an application with a writer, a reader, watches, leases and waiting locks. It counts its own losses.
type incidentApp struct {
	t       *testing.T
	cluster *cluster.Cluster
	cli     *clientv3.Client
	gateway *gatewayRun // It is nil for the library.
	logFile string      // That of the library.
	since   time.Time   // When the set-up was complete.

	failedCalls, failedWrites, endedWatches, lostLeases atomic.Int64
}

// simulateEachLog runs a test for the library and the gateway, with and without shims, and prints its log.
func simulateEachLog(t *testing.T, cfg cluster.Config, test func(*testing.T, *incidentApp)) {
	t.Parallel()
	for _, entry := range []incidentEntry{throughLibrary, throughGateway} {
		for _, shims := range slices.Compact([]int{cfg.Shims, 3}) {
			isExtra := cfg.Shims == 0 && (entry == throughGateway) == (shims > 0)
			if isExtra && testing.Short() {
				continue
			}
			t.Run(fmt.Sprintf("%s,%d shims", entry, shims), func(t *testing.T) {
				simulate(t, func(t *testing.T) {
					cfg := cfg
					cfg.Shims = shims
					a := startIncidentApp(t, start(t, cfg), entry, slog.LevelInfo)
					defer func() { t.Logf("the log is:\n%s", a.output()) }()
					a.watch(t.Context(), 1)
					callAtRate(a.cli, 5, 3*time.Second, clientv3.OpGet(secretKey), clientv3.OpPut(secretKey, secretValue))
					a.since = time.Now()
					test(t, a)
				})
			})
		}
	}
}

func startIncidentApp(t *testing.T, c *cluster.Cluster, entry incidentEntry, level slog.Level) *incidentApp {
	return startIncidentAppAt(t, c, entry, level, c.Endpoints())
}

// startIncidentAppAt gives the library or the gateway other endpoints than those of the cluster's topology.
func startIncidentAppAt(t *testing.T, c *cluster.Cluster, entry incidentEntry, level slog.Level, endpoints []string) *incidentApp {
	a := &incidentApp{t: t, cluster: c}
	cfg := c.ClientConfig()
	cfg.Logger, cfg.Endpoints = zap.NewNop(), endpoints
	flags := []string{"--log-level", level.String()}
	switch entry {
	case throughLibrary:
		a.logFile = filepath.Join(t.TempDir(), "library.log")
		file, err := os.Create(a.logFile)
		must(t, err)
		t.Cleanup(func() { file.Close() })
		a.cli = newClient(t, cfg, client.WithLogger(slog.New(slog.NewTextHandler(file, &slog.HandlerOptions{Level: level}))))
		return a
	case throughGateway:
		flags = append(flags, "--grpc")
	}
	a.gateway = gatewayStart(t, c, endpoints, flags...)
	a.gateway.awaitHealthy()
	cfg.Endpoints = []string{c.URL(a.gateway.address)}
	a.cli = newOfficialClient(t, cfg)
	return a
}

// work starts the workload, and returns the function that ends its calls.
func (a *incidentApp) work(pause time.Duration) (stop func()) {
	ctx := a.t.Context()
	time.Sleep(time.Second)
	for range streamsPerKind {
		a.watch(ctx, watchesPerStream)
	}
	for range streamsPerKind {
		a.renew(ctx)
	}
	for range streamsPerKind + 1 { // The first takes the lock.
		lease, err := a.cli.Grant(ctx, 3600)
		must(a.t, err)
		go v3lockpb.NewLockClient(a.cli.ActiveConnection()).Lock(ctx, &v3lockpb.LockRequest{Name: []byte(secretKey + "-lock"), Lease: int64(lease.ID)})
		time.Sleep(100 * time.Millisecond)
	}
	calling, endCalls := context.WithCancel(ctx)
	var callers sync.WaitGroup
	for _, isWrite := range []bool{true, false} {
		callers.Go(func() {
			for clock.Sleep(calling, pause) {
				a.call(ctx, isWrite)
			}
		})
	}
	time.Sleep(5 * time.Second)
	a.since = time.Now()
	return func() {
		endCalls()
		callers.Wait()
	}
}

func (a *incidentApp) call(ctx context.Context, isWrite bool) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	op := clientv3.OpGet(secretKey)
	if isWrite {
		op = clientv3.OpPut(secretKey, secretValue)
	}
	if _, err := a.cli.Do(ctx, op); err != nil {
		if a.failedCalls.Add(1); isWrite {
			a.failedWrites.Add(1)
		}
	}
}

// watch opens one stream.
func (a *incidentApp) watch(ctx context.Context, watches int) {
	watcher := clientv3.NewWatcher(a.cli)
	a.t.Cleanup(func() { watcher.Close() })
	for range watches {
		events := watcher.Watch(ctx, secretKey+"-watched", clientv3.WithCreatedNotify())
		<-events
		go func() {
			for range events {
			}
			a.endedWatches.Add(1)
		}()
	}
}

func (a *incidentApp) renew(ctx context.Context) {
	leases := clientv3.NewLease(a.cli)
	a.t.Cleanup(func() { leases.Close() })
	lease, err := leases.Grant(ctx, 60)
	must(a.t, err)
	renewals, err := leases.KeepAlive(ctx, lease.ID)
	must(a.t, err)
	<-renewals
	go func() {
		for range renewals {
		}
		a.lostLeases.Add(1)
	}()
}

func (a *incidentApp) output() string {
	if a.gateway != nil {
		return a.gateway.Output()
	}
	text, err := os.ReadFile(a.logFile)
	must(a.t, err)
	return string(text)
}

// log returns the lines since the set-up.
func (a *incidentApp) log() (log logged.Log) {
	for _, l := range logged.Parse(a.output()) {
		if !l.Time.Before(a.since) {
			log = append(log, l)
		}
	}
	return log
}

// lastSummary waits for the end of the only incident.
func (a *incidentApp) lastSummary() logged.Line {
	a.t.Helper()
	eventually(a.t, 30*time.Second, "the incident is over", func() bool { return strings.Contains(a.output(), "status=over") })
	expectOneIncident(a.t, a.log())
	return onlyLine(a.t, a.log(), logged.Summary)
}

// expectMetric takes a whole line. With real processes, the tests of the library share its counters, so it skips those.
func (a *incidentApp) expectMetric(line string) {
	a.t.Helper()
	var page string
	switch {
	case a.gateway != nil:
		var err error
		page, err = getPage("http://" + a.gateway.metrics + "/metrics")
		must(a.t, err)
	case bubble == nil:
		return
	default:
		registry, response := prometheus.NewRegistry(), httptest.NewRecorder()
		registry.MustRegister(client.Metrics()...)
		promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(response, httptest.NewRequest("GET", "/", nil))
		page = response.Body.String()
	}
	if !strings.Contains(page, "\n"+line+"\n") {
		a.t.Errorf("the metrics lack %s", line)
	}
}

// reasons returns what Health or /health says about the members.
func (a *incidentApp) reasons() string {
	if a.gateway == nil {
		return fmt.Sprint(client.Health(a.cli))
	}
	_, page, err := getPageWithStatus("http://" + a.gateway.metrics + "/health")
	must(a.t, err)
	return page
}

func (a *incidentApp) describeLosses() string {
	return fmt.Sprintf("%d calls failed, %d of them writes; %d watches ended; %d leases were lost",
		a.failedCalls.Load(), a.failedWrites.Load(), a.endedWatches.Load(), a.lostLeases.Load())
}

func addressOf(m *cluster.Member) string {
	_, address, _ := strings.Cut(m.Endpoint(), "://")
	return address
}
