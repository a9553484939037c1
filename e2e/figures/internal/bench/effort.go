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

// settleTime is how long after its last client is ready a fleet has to be at rest.
const settleTime = 7 * time.Second

// runningFleet is the process of a fleet.
type runningFleet struct {
	*cluster.Process
	lines   *bufio.Reader
	startUp time.Duration // Until the last client was ready.
}

// awaitLine waits for the next line that the fleet prints. It ends the process if that takes too long.
func (p *runningFleet) awaitLine(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer context.AfterFunc(ctx, p.Kill)()
	if _, err := p.lines.ReadString('\n'); err != nil {
		p.Kill()
		return fmt.Errorf("waited up to %v: %w", timeout, endedEarly(p.Process))
	}
	return nil
}

// ejections returns how often the clients have ejected a member whose endpoint starts with prefix.
func (p *runningFleet) ejections(prefix string) (int, error) {
	text, err := os.ReadFile(p.Log)
	return bytes.Count(text, []byte("etcd member is unhealthy endpoint="+prefix)), err
}

// startFleet starts the clients and waits until their start-up traffic is over. An empty program is this one.
func (b *testbed) startFleet(ctx context.Context, program string, f fleet) (*runningFleet, error) {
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
	began := time.Now()
	p := &runningFleet{lines: bufio.NewReader(stdout)}
	if p.Process, err = cluster.Spawn(cmd, filepath.Join(b.dir, "fleet.log")); err != nil {
		return nil, err
	}
	if err := p.awaitLine(ctx, time.Minute+f.startTime(f.Clients)); err != nil {
		return nil, fmt.Errorf("%d clients did not become ready; use an idle machine or a lower --start-rate: %w", f.Clients, err)
	}
	p.startUp = time.Since(began)
	clock.Sleep(ctx, settleTime)
	return p, nil
}

func endedEarly(p *cluster.Process) error {
	text, _ := os.ReadFile(p.Log)
	return fmt.Errorf("a process of the benchmark ended early: %s", text[max(0, len(text)-2000):])
}

// effort is what all members together spent on a fleet, and the fleet itself.
type effort struct {
	elapsed          time.Duration
	etcdCPU, shimCPU time.Duration
	clientCPU        time.Duration
	requests         float64 // gRPC calls and streams that were started
	messages         float64 // gRPC messages received, including those on open streams
	ejections        int     // of a member by a client
}

func (e effort) perSecond(n float64) string { return fmt.Sprintf("%.0f", n/e.elapsed.Seconds()) }

func (e effort) ofACore(cpu time.Duration) string { return e.perSecond(100*cpu.Seconds()) + " %" }

// effortDuring measures the effort while do runs.
func (b *testbed) effortDuring(ctx context.Context, clients *runningFleet, do func() error) (effort, error) {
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
		clientCPU: after.clientCPU - before.clientCPU,
		requests:  after.requests - before.requests, messages: after.messages - before.messages,
		ejections: after.ejections - before.ejections,
	}, err
}

// effortInWindow measures the effort over costWindow.
func (b *testbed) effortInWindow(ctx context.Context, clients *runningFleet) (effort, error) {
	return b.effortDuring(ctx, clients, func() error {
		clock.Sleep(ctx, costWindow)
		return ctx.Err()
	})
}

var counters = regexp.MustCompile(`(?m)^grpc_server_(started|msg_received)_total{.*} (\S+)$`)

func (b *testbed) totalEffort(ctx context.Context, clients *runningFleet) (e effort, err error) {
	select {
	case <-clients.Done:
		return e, endedEarly(clients.Process)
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
	e.clientCPU = clients.CPU()
	e.ejections, err = clients.ejections("")
	return e, err
}
