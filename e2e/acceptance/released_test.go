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

// quorumshimBuild is the path of a quorumshim binary.
type quorumshimBuild string

// currentBuild is the quorumshim in this test binary.
const currentBuild quorumshimBuild = ""

func (b quorumshimBuild) command(t *testing.T, c *cluster.Cluster, args ...string) *exec.Cmd {
	cmd, err := cluster.Role(c.Network(), cluster.ClientHost, "shim", args...)
	must(t, err)
	if b != currentBuild {
		cmd.Path = string(b)
	}
	return cmd
}

func (b quorumshimBuild) spawn(t *testing.T, c *cluster.Cluster, args ...string) *cluster.Process {
	p, err := cluster.Spawn(b.command(t, c, args...), filepath.Join(t.TempDir(), "log"))
	must(t, err)
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("quorumshim %s:\n%s", args, p.Output())
		}
	})
	return p
}

// mixedRun uses the tools of one build on a cluster whose shims are of another.
type mixedRun struct {
	*cluster.Cluster
	t         *testing.T
	tools     quorumshimBuild
	endpoints string // The flag with its value.
}

func TestReleasedCommandsWorkWithCurrentOnes(t *testing.T) {
	releases := filepath.SplitList(os.Getenv("RELEASED_QUORUMSHIMS"))
	if len(releases) == 0 {
		t.Skip("RELEASED_QUORUMSHIMS names no binaries: run .ci/run mixed")
	}
	for _, path := range releases {
		t.Run(filepath.Base(path)+"/old tools", func(t *testing.T) { runMixed(t, quorumshimBuild(path), currentBuild) })
		t.Run(filepath.Base(path)+"/old shims", func(t *testing.T) { runMixed(t, currentBuild, quorumshimBuild(path)) })
	}
}

func runMixed(t *testing.T, tools, shims quorumshimBuild) {
	c := start(t, cluster.Config{})
	for _, m := range c.Members() {
		listen, err := c.Network().Listen(m.Name, cluster.ShimPort)
		must(t, err)
		shims.spawn(t, c, "serve", "--etcd-endpoint", m.Client().Endpoints()[0], "--listen", listen, "--drop-late-writes=false")
	}
	r := mixedRun{Cluster: c, t: t, tools: tools, endpoints: "--endpoints=" + strings.Join(c.Endpoints(), ",")}
	r.awaitHealthyShims()
	cli, health := r.startGateway()
	first := c.Members()[0]
	r.awaitWrite(cli, "the gateway relays to the first member", func(id uint64) bool { return id == first.ID() })

	must(t, c.SetPeerFault(first, cluster.Fault{Drop: true}))
	r.awaitWrite(cli, "the gateway fails over", func(id uint64) bool { return id != first.ID() })
	must(t, c.SetPeerFault(first, cluster.Fault{}))
	r.awaitHealthyShims()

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

// startGateway returns an official client behind a gateway that has checked every member, and the URL of /health.
func (r mixedRun) startGateway() (*clientv3.Client, string) {
	address, err := r.Network().Listen(cluster.ClientHost, cluster.GatewayPort)
	must(r.t, err)
	metrics, err := r.Network().Listen(cluster.ClientHost, cluster.ShimPort)
	must(r.t, err)
	r.tools.spawn(r.t, r.Cluster, "gateway", r.endpoints, "--prefer=first", "--listen-addr", address, "--metrics-listen", metrics)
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
	r.awaitPage(gatewayHealth, "drain", 1) // Only a heartbeat can tell the gateway so.
	if leaderOf(r.t, r.Cluster) == leader {
		r.t.Error("the drained member still leads")
	}
	for _, args := range [][]string{{"status"}, {"status", "--without", second.Name}, {"drain", second.Name, "--drain-time=0", "--", "true"}} {
		if out, err := r.run(args[0], args[1:]...); err == nil || !strings.Contains(out, leader.Name+" is draining") {
			r.t.Errorf("%s overlooks that %s is draining: %v\n%s", args, leader.Name, err, out)
		}
	}
}
