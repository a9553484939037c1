//go:build acceptance

package acceptance

import (
	"context"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// executable is the path of a program.
type executable string

// currentBuild is the quorumshim in this test binary.
const currentBuild executable = ""

func (e executable) command(t *testing.T, c *cluster.Cluster, args ...string) *exec.Cmd {
	cmd, err := cluster.Role(c.Network(), cluster.ClientHost, "shim", args...)
	must(t, err)
	if e != currentBuild {
		cmd.Path = string(e)
	}
	return cmd
}

func (e executable) spawn(t *testing.T, c *cluster.Cluster, args ...string) *cluster.Process {
	p, err := cluster.Spawn(e.command(t, c, args...), filepath.Join(t.TempDir(), "log"))
	must(t, err)
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("%s %s:\n%s", e, args, p.Output())
		}
	})
	return p
}

// mixedRun uses the library, the gateway and the commands of one build on a cluster whose shims are of another.
type mixedRun struct {
	*cluster.Cluster
	t         *testing.T
	tools     executable
	library   *cluster.Process
	endpoints string // The flag with its value.
}

func TestReleasedProgramsWorkWithCurrentOnes(t *testing.T) {
	dir := os.Getenv("QUORUMWISE_MIXED")
	if dir == "" {
		t.Skip("QUORUMWISE_MIXED names no directory: run .ci/run mixed")
	}
	released, current := filepath.Join(dir, "released"), filepath.Join(dir, "current")
	t.Run("released clients", func(t *testing.T) { runMixed(t, released, current) })
	t.Run("released shims", func(t *testing.T) { runMixed(t, current, released) })
}

// runMixed takes the directories of two builds.
func runMixed(t *testing.T, clientBuild, shimBuild string) {
	tools, shims := executable(filepath.Join(clientBuild, "quorumshim")), executable(filepath.Join(shimBuild, "quorumshim"))
	c := start(t, cluster.Config{})
	for _, m := range c.Members() {
		listen, err := c.Network().Listen(m.Name, cluster.ShimPort)
		must(t, err)
		shims.spawn(t, c, "serve", "--etcd-endpoint", m.Client().Endpoints()[0], "--listen", listen, "--drop-late-writes=false")
	}
	r := mixedRun{Cluster: c, t: t, tools: tools, endpoints: "--endpoints=" + strings.Join(c.Endpoints(), ",")}
	r.awaitHealthyShims()
	r.library = executable(filepath.Join(clientBuild, "library")).spawn(t, c, c.Endpoints()...)
	r.awaitLibrary("healthy=3 unhealthy=0 draining=0")
	cli, health := r.startGateway()
	first := c.Members()[0]
	r.awaitWrite(cli, "the gateway relays to the first member", func(id uint64) bool { return id == first.ID() })

	must(t, c.SetPeerFault(first, cluster.Fault{Drop: true}))
	r.awaitWrite(cli, "the gateway fails over", func(id uint64) bool { return id != first.ID() })
	r.awaitLibrary("healthy=2 unhealthy=1 draining=0")
	must(t, c.SetPeerFault(first, cluster.Fault{}))
	r.awaitHealthyShims()
	r.awaitLibrary("healthy=3 unhealthy=0 draining=0")

	r.drainOneMemberAtATime(health)
	r.awaitHealthyShims()
}

func (r mixedRun) run(command string, args ...string) (string, error) {
	out, err := r.tools.command(r.t, r.Cluster, append([]string{command, r.endpoints}, args...)...).CombinedOutput()
	return string(out), err
}

func (r mixedRun) awaitHealthyShims() {
	eventually(r.t, setupTimeout, "status shows three healthy members with shims", func() bool {
		out, err := r.run("status", "--cluster", "-w", "json")
		return err == nil && strings.Count(out, `"shim": "yes"`) == 3
	})
}

// awaitLibrary waits for a successful write of the library while it sees the members in these states.
func (r mixedRun) awaitLibrary(states string) {
	before := len(r.library.Output())
	eventually(r.t, setupTimeout, "the library writes with "+states, func() bool {
		return strings.Contains(r.library.Output()[before:], "written=true "+states)
	})
}

// startGateway returns an official client behind a gateway that has checked every member, and the URL of /health.
func (r mixedRun) startGateway() (*clientv3.Client, string) {
	address, err := r.Network().Listen(cluster.ClientHost, cluster.GatewayPort)
	must(r.t, err)
	metrics, err := r.Network().Listen(cluster.ClientHost, cluster.ShimPort)
	must(r.t, err)
	r.tools.spawn(r.t, r.Cluster, "gateway", r.endpoints, "--grpc=false", "--prefer=first", "--listen-addr", address, "--metrics-listen", metrics)
	health := "http://" + metrics + "/health"
	r.awaitPage(health, " healthy", 3)
	cfg := r.ClientConfig()
	cfg.Endpoints = []string{address}
	return newOfficialClient(r.t, cfg), health
}

func (r mixedRun) awaitPage(url, text string, count int) {
	eventually(r.t, setupTimeout, url+" says "+text, func() bool {
		resp, err := http.Get(url)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return strings.Count(string(body), text) >= count
	})
}

func (r mixedRun) awaitWrite(cli *clientv3.Client, what string, isWanted func(member uint64) bool) {
	eventually(r.t, setupTimeout, what, func() bool {
		ctx, cancel := context.WithTimeout(r.t.Context(), time.Second)
		defer cancel()
		resp, err := cli.Put(ctx, "key", "value")
		return err == nil && isWanted(resp.Header.MemberId)
	})
}

func (r mixedRun) drainOneMemberAtATime(gatewayHealth string) {
	leader, second := leaderOf(r.t, r.Cluster), followersOf(r.t, r.Cluster)[0]
	drain := r.tools.spawn(r.t, r.Cluster, "drain", leader.Name, r.endpoints, "--drain-time=0")
	defer drain.Stop(setupTimeout)
	// Only a heartbeat can tell a client that a member is draining.
	r.awaitPage(gatewayHealth, "drain", 1)
	r.awaitLibrary("healthy=2 unhealthy=0 draining=1")
	if leaderOf(r.t, r.Cluster) == leader {
		r.t.Error("the drained member still leads")
	}
	for _, args := range [][]string{{"status"}, {"status", "--without", second.Name}, {"drain", second.Name, "--drain-time=0", "--", "true"}} {
		if out, err := r.run(args[0], args[1:]...); err == nil || !strings.Contains(out, leader.Name+" is draining") {
			r.t.Errorf("%s overlooks that %s is draining: %v\n%s", args, leader.Name, err, out)
		}
	}
}
