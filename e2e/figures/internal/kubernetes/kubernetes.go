// Package kubernetes is for the figures command, and measures what users of kube-apiserver notice when an etcd member
// fails.
package kubernetes

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// route is what the API server is given as --etcd-servers.
type route string

const (
	allMembers route = "three members"
	oneMember  route = "one member"
	viaRelay   route = "gateway"
	viaGRPC    route = "gateway --grpc"
)

// disruption is what happens to the first member, which is a follower.
type disruption string

const (
	noFault   disruption = "none"
	partition disruption = "cut off for 10 s"
	restart   disruption = "restart"
)

type trial struct {
	route      route
	disruption disruption
}

var trials = []trial{
	{allMembers, noFault}, {allMembers, partition},
	{oneMember, partition}, {oneMember, restart},
	{viaRelay, partition}, {viaRelay, restart},
	{viaGRPC, partition}, {viaGRPC, restart},
}

// Measure runs the kube-apiserver at the path program for 30 s per trial, and prints a table.
// It fails if an acknowledged write is lost, or if a request fails through the gRPC mode.
func Measure(ctx context.Context, program, dir string, out io.Writer) error {
	version, err := versionOf(ctx, program)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%s\n\n", version)
	fmt.Fprintln(out, "| --etcd-servers | fault | answers | failed | longest call | longest watch silence | lost writes |\n|---|---|--:|--:|--:|--:|--:|")
	for i, t := range trials {
		u, err := t.run(ctx, program, filepath.Join(dir, fmt.Sprint("kubernetes-", i)))
		if err != nil {
			return fmt.Errorf("%s, %s: %w", t.route, t.disruption, err)
		}
		fmt.Fprintf(out, "| %s | %s | %d | %d | %.1f s | %.1f s | %d |\n", t.route, t.disruption, u.answers, u.failed, u.longest.Seconds(), u.silent.Seconds(), u.missing)
		if u.missing > 0 {
			return fmt.Errorf("%s, %s: %d acknowledged writes are missing", t.route, t.disruption, u.missing)
		}
		if t.route == viaGRPC && u.failed > 0 {
			return fmt.Errorf("%s, %s: %d requests failed, although the leader stayed", t.route, t.disruption, u.failed)
		}
	}
	return nil
}

func versionOf(ctx context.Context, program string) (string, error) {
	const remedy = "give the path of kube-apiserver, from a Kubernetes release or conda-forge's kubernetes-server"
	out, err := exec.CommandContext(ctx, program, "--version").Output()
	if err != nil {
		return "", fmt.Errorf("%w: %s", err, remedy)
	}
	version, _, _ := strings.Cut(string(out), "\n")
	if !strings.HasPrefix(version, "Kubernetes ") {
		return "", fmt.Errorf("%s reports the version %q: %s", program, version, remedy)
	}
	return version, nil
}

func (t trial) run(ctx context.Context, program, dir string) (*user, error) {
	n := cluster.NewRelays()
	defer n.Close()
	c, err := cluster.Start(ctx, cluster.Config{Network: n, Dir: dir})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	followers, err := c.Followers(ctx)
	if err != nil {
		return nil, err
	}
	leader, err := c.Leader(ctx)
	if err != nil {
		return nil, err
	}
	members := append(followers, leader)
	var endpoints []string
	for _, m := range members {
		e, err := n.Dial("kubernetes", m.Name, cluster.ClientPort)
		if err != nil {
			return nil, err
		}
		endpoints = append(endpoints, "http://"+e)
	}
	switch t.route {
	case viaRelay, viaGRPC:
		flags := []string{"--cluster", "--grpc=false", "--prefer", "first"}
		if t.route == viaGRPC {
			flags = []string{"--cluster", "--grpc"}
		}
		gateway, address, err := cluster.Gateway(ctx, n, "kubernetes", "shim", endpoints[:1], filepath.Join(dir, "gateway.log"), flags...)
		if err != nil {
			return nil, err
		}
		defer gateway.Kill()
		endpoints = []string{"http://" + address}
	case oneMember:
		endpoints = endpoints[:1]
	}
	u, server, err := serve(ctx, n, program, dir, endpoints)
	if err != nil {
		return nil, err
	}
	defer server.Kill()
	switch t.disruption {
	case restart:
		defer time.AfterFunc(5*time.Second, func() {
			members[0].Etcd().Stop(10 * time.Second)
			members[0].Start() // if it does not, the figures show it
		}).Stop()
	case partition:
		ctx, heal := context.WithCancel(ctx)
		defer heal()
		defer time.AfterFunc(5*time.Second, func() { fault.Cut.InjectFor(ctx, c, members[0], 10*time.Second) }).Stop()
	}
	return u, u.work(ctx, 30*time.Second)
}
