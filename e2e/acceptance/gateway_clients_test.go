//go:build acceptance

package acceptance

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
	"github.com/quorumwise/quorumwise/e2e/internal/manual"
	"github.com/quorumwise/quorumwise/e2e/load"
)

var foreignGatewayFlags = flag.String("gateway-flags", "--grpc", "flags of the gateway in TestForeignClients; without --grpc they show what the relay costs")

const (
	// foreignLeaseTTL is shorter than the partition, so the lease expires unless its renewals fail over.
	foreignLeaseTTL   = 3 * time.Second
	foreignPartition  = 4 * time.Second
	foreignMaxSilence = time.Second
	// foreignPatience outlasts the 5 s for which npm's client fails all calls, so that a failed test shows the whole cost.
	foreignPatience = 10 * time.Second
)

// foreignClients prepare the workload of each client that is not written in Go. Once its variable is set,
// a client that is missing fails the test.
var foreignClients = map[string]func(*testing.T) *exec.Cmd{
	"npm": func(t *testing.T) *exec.Cmd {
		cmd := exec.Command("node", "../load/others.js")
		cmd.Env = append(cmd.Environ(), "NODE_PATH="+foreignSetting(t, "QUORUMWISE_NODE_MODULES"))
		return cmd
	},
	"python": func(t *testing.T) *exec.Cmd {
		return exec.Command(foreignSetting(t, "QUORUMWISE_PYTHON"), "../load/others.py", "python3-etcd3")
	},
}

func foreignSetting(t *testing.T, variable string) string {
	value := os.Getenv(variable)
	if value == "" {
		t.Skipf("%s is not set: run .ci/run clients", variable)
	}
	return value
}

// foreignRun is a workload behind a gateway. It is the writer that ../load/others.go describes.
type foreignRun struct {
	*testing.T
	cluster  *cluster.Cluster
	gateway  *gatewayRun
	workload *load.App
	quiet    int // How often the test has written the key "quiet".
}

func TestForeignClientsLoseNothingBehindTheGateway(t *testing.T) {
	for name, command := range foreignClients {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, tt := range []struct {
				name  string
				shims int
				fault func(*foreignRun)
			}{
				{"stall", 0, (*foreignRun).stall},
				{"partition", 0, (*foreignRun).partition},
				{"drain", 3, (*foreignRun).restartAll},
			} {
				t.Run(tt.name, func(t *testing.T) {
					r := startForeignRun(t, command(t), cluster.Config{Shims: tt.shims})
					began := time.Now()
					tt.fault(r)
					r.writeQuiet()
					r.verify(began)
				})
			}
		})
	}
}

// All writes in flight fail together with their leader. With npm's defaults, that opens the circuit breaker of the gateway's
// address, and every call is refused for 5 s.
func TestForeignClientsWithTheNpmRecipeOutlastTheLeader(t *testing.T) {
	t.Parallel()
	r := startNpmRecipe(t, "testdata/npm_writers.js")
	eventually(t, setupTimeout, "the workload runs", func() bool { return len(r.reports("put")) >= 100 })

	began := time.Now()
	must(t, r.cluster.SetPeerFault(leaderOf(t, r.cluster), cluster.Fault{Drop: true}))
	r.gateway.await("/health", " unhealthy", 1)
	puts, gets := len(r.reports("put")), len(r.reports("get"))
	eventually(t, setupTimeout, "the calls resume", func() bool { return len(r.reports("put")) >= puts+100 && len(r.reports("get")) >= gets+25 })

	// Each of the four writers may lose the write that it had in flight.
	for worker, allowed := range map[string]int{"put": 4, "get": 0} {
		failed := slices.DeleteFunc(r.workload.Records(), func(record load.Record) bool { return record.Worker != worker || record.Err == "" })
		t.Logf("%s: %d failures, longest silence %v", worker, len(failed), longestSilence(r.reports(worker), began, time.Now()).Round(time.Millisecond))
		if len(failed) > allowed {
			t.Errorf("want at most %d failures; the last is %q", allowed, failed[len(failed)-1].Err)
		}
	}
}

// Of so many writes in flight, the frozen leader has replicated some that it has not answered.
func TestForeignClientsThatResendApplyNoWriteTwice(t *testing.T) {
	t.Parallel()
	r := startNpmRecipe(t, "testdata/npm_once.js")
	setPeerRTT(t, r.cluster, 20*time.Millisecond)
	eventually(t, setupTimeout, "the workload runs", func() bool { return len(r.reports("put")) >= 500 })

	heal := injectFault(t, fault.Frozen, r.cluster, leaderOf(t, r.cluster))
	time.Sleep(shortLoss)
	heal()
	puts := len(r.reports("put"))
	eventually(t, setupTimeout, "the writes resume", func() bool { return len(r.reports("put")) >= puts+500 })
	expectEachKeyWrittenOnce(t, r.cluster)
}

// startNpmRecipe runs a script with the client of the manual's recipe.
func startNpmRecipe(t *testing.T, scriptFile string) *foreignRun {
	const addressInManual = "127.0.0.1:23790"
	modules := foreignSetting(t, "QUORUMWISE_NODE_MODULES")
	recipe := manual.CodeBlock(t, "programs.md", "const { Etcd3 } = require('etcd3');")
	if !strings.Contains(recipe, addressInManual) {
		t.Fatalf("the recipe lacks %s:\n%s", addressInManual, recipe)
	}
	script, err := os.ReadFile(scriptFile)
	must(t, err)
	r := newForeignRun(t, cluster.Config{})
	cmd := exec.Command("node", "-e", strings.ReplaceAll(recipe, addressInManual, r.gateway.address)+string(script))
	cmd.Env = append(cmd.Environ(), "NODE_PATH="+modules)
	r.spawn(cmd)
	return r
}

func startForeignRun(t *testing.T, cmd *exec.Cmd, cfg cluster.Config) *foreignRun {
	r := newForeignRun(t, cfg)
	cmd.Args = append(cmd.Args, r.gateway.address)
	cmd.Env = append(cmd.Environ(), "WRITER_LEASE_TTL="+strconv.Itoa(int(foreignLeaseTTL.Seconds())))
	r.spawn(cmd)
	eventually(t, setupTimeout, "the workload runs", func() bool { return r.allReportedSince(time.Time{}) })
	r.moveLeaderAwayFromStreams()
	time.Sleep(time.Second) // Nobody is ejected just after an election.
	return r
}

// newForeignRun starts the cluster and the gateway, but no workload yet.
func newForeignRun(t *testing.T, cfg cluster.Config) *foreignRun {
	c := start(t, cfg)
	r := &foreignRun{T: t, cluster: c, workload: new(load.App), gateway: gatewayStart(t, c, c.Endpoints(), strings.Fields(*foreignGatewayFlags)...)}
	r.gateway.awaitHealthy()
	return r
}

// spawn runs the workload until the test ends.
func (r *foreignRun) spawn(cmd *exec.Cmd) {
	cmd.Env = append(cmd.Environ(), "no_grpc_proxy=127.0.0.1") // Both clients would send loopback traffic to a proxy.
	cmd.Stdout = r.workload
	_, err := cmd.StdinPipe() // The workload runs while this is open.
	must(r, err)
	r.workload.Process, err = cluster.Spawn(cmd, filepath.Join(r.TempDir(), "log"))
	must(r, err)
	r.Cleanup(r.workload.Process.Kill)
}

// reports returns the successful calls or the events of a worker, and ends the test if the workload has exited.
func (r *foreignRun) reports(worker string) []load.Record {
	select {
	case <-r.workload.Done:
		output := r.workload.Output()
		r.Fatalf("the workload has exited:\n%s", output[max(0, len(output)-2000):])
	default:
	}
	return slices.DeleteFunc(r.workload.Records(), func(record load.Record) bool { return record.Worker != worker || record.Err != "" })
}

func (r *foreignRun) allReportedSince(since time.Time) bool {
	for _, worker := range []string{"put", "get", "busy", "lease"} {
		if reports := r.reports(worker); len(reports) == 0 || !reports[len(reports)-1].End.After(since) {
			return false
		}
	}
	return true
}

// streams returns how many streams of a method are open at a member. The workload's are the only ones.
func (r *foreignRun) streams(m *cluster.Member, method string) int {
	// The health service has a method Watch too, which the gateway calls when it looks for a shim. That is no bidi stream.
	labels := []string{`grpc_method="` + method + `"`, `grpc_type="bidi_stream"`}
	ended, err := m.Metric(r.Context(), "grpc_server_handled_total", labels...)
	must(r, err)
	started, err := m.Metric(r.Context(), "grpc_server_started_total", labels...)
	must(r, err)
	return int(started - ended)
}

// moveLeaderAwayFromStreams lets faults of the followers reach both the watch and the keepalive stream, which
// the gateway puts on different members. A fault of the leader would stop the writes of any client.
func (r *foreignRun) moveLeaderAwayFromStreams() {
	eventually(r, setupTimeout, "the leader carries no stream", func() bool {
		leader := leaderOf(r, r.cluster)
		if r.streams(leader, "Watch")+r.streams(leader, "LeaseKeepAlive") == 0 {
			return true
		}
		members := r.cluster.Members()
		must(r, r.cluster.Transfer(r.Context(), members[(slices.Index(members, leader)+1)%len(members)]))
		return false
	})
}

// followers returns the one with the watch stream first.
func (r *foreignRun) followers() []*cluster.Member {
	followers := followersOf(r, r.cluster)
	if r.streams(followers[0], "Watch") == 0 {
		slices.Reverse(followers)
	}
	if r.streams(followers[0], "Watch") == 0 {
		r.Fatal("no follower carries the watch stream")
	}
	return followers
}

func (r *foreignRun) writeQuiet() {
	r.quiet++
	_, err := leaderOf(r, r.cluster).Client().Put(harnessContext(r.T, setupTimeout), "quiet", strconv.Itoa(r.quiet))
	must(r, err)
}

// stall compacts first, so that no other member can resume the quiet watch from the revision that the client knows.
func (r *foreignRun) stall() {
	followers, admin, ctx := r.followers(), leaderOf(r, r.cluster).Client(), harnessContext(r.T, setupTimeout)
	head, err := admin.Get(ctx, "busy")
	must(r, err)
	eventually(r, setupTimeout, "the busy watch is safe from the compaction", func() bool { return int64(len(r.reports("busy"))) >= head.Kvs[0].Version })
	_, err = admin.Compact(ctx, head.Header.Revision)
	must(r, err)
	for _, follower := range followers {
		must(r, follower.Etcd().Freeze())
		time.Sleep(time.Second)
		must(r, follower.Etcd().Thaw())
		r.gateway.awaitHealthy()
		time.Sleep(foreignLeaseTTL / 2) // After both stalls, a lease that is no longer renewed has expired.
	}
}

func (r *foreignRun) partition() {
	for _, follower := range r.followers() {
		must(r, r.cluster.SetPeerFault(follower, cluster.Fault{Drop: true}))
		r.writeQuiet()
		time.Sleep(foreignPartition)
		if len(r.reports("quiet")) < r.quiet {
			r.Errorf("the quiet watch was silent during the partition of %s", follower.Name)
		}
		must(r, r.cluster.SetPeerFault(follower, cluster.Fault{}))
		r.gateway.awaitHealthy()
	}
}

// restartAll drains and restarts each member in turn. That includes the leader, and the member of every stream.
func (r *foreignRun) restartAll() {
	for _, m := range r.cluster.Members() {
		drain := currentBuild.spawn(r.T, r.cluster, "drain", m.Name, "--endpoints", strings.Join(r.cluster.Endpoints(), ","), "--drain-time=1s")
		eventually(r, setupTimeout, m.Name+" is drained", func() bool { return strings.Contains(drain.Output(), "press Ctrl-C") })
		m.Etcd().Stop(setupTimeout)
		must(r, m.Start())
		must(r, m.Ready(harnessContext(r.T, setupTimeout)))
		drain.Stop(setupTimeout)
		r.gateway.awaitHealthy()
	}
}

// verify checks all that the workload has reported, and its silences since the fault began.
func (r *foreignRun) verify(began time.Time) {
	ended := time.Now()
	for time.Since(ended) < foreignPatience && !(r.allReportedSince(ended) && len(r.reports("quiet")) >= r.quiet) {
		time.Sleep(100 * time.Millisecond)
	}
	if !r.allReportedSince(ended) {
		r.Error("the calls, the busy watch or the renewals have not resumed")
	}
	if failed := slices.DeleteFunc(r.workload.Records(), func(record load.Record) bool { return record.Err == "" }); len(failed) > 0 {
		first, last := failed[0], failed[len(failed)-1]
		r.Errorf("%d failures, from %s: %q to %s: %q", len(failed), first.Worker, first.Err, last.Worker, last.Err)
	}
	r.verifyEvents()
	leased, err := leaderOf(r, r.cluster).Client().Get(harnessContext(r.T, setupTimeout), "leased")
	must(r, err)
	if leased.Count != 1 {
		r.Error("the lease has expired")
	}
	for _, worker := range []string{"put", "get", "busy"} {
		silence := longestSilence(r.reports(worker), began, ended).Round(time.Millisecond)
		r.Logf("longest silence of %s: %v", worker, silence)
		if silence >= foreignMaxSilence {
			r.Errorf("want under %v", foreignMaxSilence)
		}
	}
}

func (r *foreignRun) verifyEvents() {
	for _, worker := range []string{"busy", "quiet"} {
		for i, event := range r.reports(worker) {
			if event.Value != strconv.Itoa(i+1) {
				r.Errorf("event %d of the %s watch has the value %q", i+1, worker, event.Value)
				break
			}
		}
	}
	if events := len(r.reports("quiet")); events != r.quiet {
		r.Errorf("the quiet watch got %d events, want %d", events, r.quiet)
	}
	// The events are counted first, and the one put in flight may have its event before its response.
	if events, puts := len(r.reports("busy")), len(r.reports("put")); events > puts+1 {
		r.Errorf("%d successful puts made %d versions", puts, events)
	}
}

// longestSilence returns the longest interval without a report that overlaps the given period.
func longestSilence(reports []load.Record, from, to time.Time) (longest time.Duration) {
	for _, report := range append(reports, load.Record{End: time.Now()}) {
		if report.End.After(from) && from.Before(to) {
			longest, from = max(longest, report.End.Sub(from)), report.End
		}
	}
	return longest
}
