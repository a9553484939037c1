package bench

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// testbed is a cluster on loopback that clients reach directly, without a relay.
type testbed struct {
	*cluster.Cluster
	network   cluster.Network
	dir       string
	endpoints []string
	shims     map[string]string // by endpoint
}

func startTestbed(ctx context.Context, parent string, cfg cluster.Config) (*testbed, error) {
	dir, err := os.MkdirTemp(parent, "cluster-")
	if err != nil {
		return nil, err
	}
	b := &testbed{network: cluster.NewRelays(), dir: dir, shims: map[string]string{}}
	cfg.Network, cfg.Dir = b.network, dir
	if b.Cluster, err = cluster.Start(ctx, cfg); err != nil {
		b.network.Close()
		return nil, err
	}
	for _, m := range b.Members() {
		endpoint := m.Client().Endpoints()[0]
		b.endpoints = append(b.endpoints, endpoint)
		if b.shims[endpoint], err = b.network.Listen(m.Name, cluster.ShimPort); err != nil {
			b.close()
			return nil, err
		}
	}
	return b, nil
}

func (b *testbed) close() {
	b.Cluster.Close()
	b.network.Close()
}

// startFleet starts the clients and waits until their start-up traffic is over. An empty program is this one.
func (b *testbed) startFleet(ctx context.Context, program string, f fleet) (*cluster.Process, error) {
	f.Endpoints, f.Shims = b.endpoints, b.shims
	arg, err := json.Marshal(f)
	if err != nil {
		return nil, err
	}
	cmd, err := cluster.Role(b.network, "application", "fleet", string(arg))
	if program != "" {
		cmd, err = b.network.Command("application", program, string(arg))
	}
	if err != nil {
		return nil, err
	}
	if _, err := cmd.StdinPipe(); err != nil {
		return nil, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p, err := cluster.Spawn(cmd, filepath.Join(b.dir, "fleet.log"))
	if err != nil {
		return nil, err
	}
	timeout := 30*time.Second + time.Duration(f.Clients)*30*time.Millisecond
	starting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	keep := context.AfterFunc(starting, p.Kill)
	if _, err := bufio.NewReader(stdout).ReadString('\n'); err != nil {
		p.Kill()
		return nil, fmt.Errorf("%d clients did not become ready within %v; use an idle machine or fewer --clients: %w", f.Clients, timeout, endedEarly(p))
	}
	keep()
	settle := 3 * time.Second
	if !f.Official {
		settle += time.Duration(f.Clients) * 10 * time.Millisecond // Each client identifies every member and finds its shim.
	}
	clock.Sleep(ctx, settle)
	return p, nil
}

func endedEarly(p *cluster.Process) error {
	text, _ := os.ReadFile(p.Log)
	return fmt.Errorf("a process of the benchmark ended early: %s", text[max(0, len(text)-2000):])
}

// effort is what all members together spent on a fleet.
type effort struct {
	elapsed          time.Duration
	etcdCPU, shimCPU time.Duration
	requests         float64 // gRPC calls and streams that were started
	messages         float64 // gRPC messages received, including those on open streams
	ejections        int     // of a member by a client
}

func (e effort) perSecond(n float64) string { return fmt.Sprintf("%.0f", n/e.elapsed.Seconds()) }

func (e effort) ofACore(cpu time.Duration) string { return e.perSecond(100*cpu.Seconds()) + " %" }

// effortDuring measures the effort while do runs.
func (b *testbed) effortDuring(ctx context.Context, clients *cluster.Process, do func() error) (effort, error) {
	start := time.Now()
	before, err := b.totalEffort(ctx, clients)
	if err != nil {
		return effort{}, err
	}
	if err := do(); err != nil {
		return effort{}, err
	}
	elapsed := time.Since(start)
	after, err := b.totalEffort(ctx, clients)
	return effort{
		elapsed: elapsed, etcdCPU: after.etcdCPU - before.etcdCPU, shimCPU: after.shimCPU - before.shimCPU,
		requests: after.requests - before.requests, messages: after.messages - before.messages,
		ejections: after.ejections - before.ejections,
	}, err
}

var counters = regexp.MustCompile(`(?m)^grpc_server_(started|msg_received)_total{.*} (\S+)$`)

func (b *testbed) totalEffort(ctx context.Context, clients *cluster.Process) (e effort, err error) {
	select {
	case <-clients.Done:
		return e, endedEarly(clients)
	default:
	}
	for _, m := range b.Members() {
		e.etcdCPU += m.Etcd().CPU()
		if m.HasShim {
			e.shimCPU += m.Shim().CPU()
		}
		text, err := m.Metrics(ctx)
		if err != nil {
			return e, err
		}
		for _, found := range counters.FindAllSubmatch(text, -1) {
			n, _ := strconv.ParseFloat(string(found[2]), 64)
			if string(found[1]) == "started" {
				e.requests += n
			} else {
				e.messages += n
			}
		}
	}
	text, err := os.ReadFile(clients.Log)
	e.ejections = bytes.Count(text, []byte("etcd member is unhealthy"))
	return e, err
}
