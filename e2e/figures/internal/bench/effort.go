package bench

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

func endedEarly(p *cluster.Process) error {
	text, _ := os.ReadFile(p.Log)
	return fmt.Errorf("a process of the benchmark ended early: %s", text[max(0, len(text)-2000):])
}

// costWindow is the time over which CPU and requests are averaged. A shorter one could fall between two checks of
// the unused members.
const costWindow = 20 * time.Second

// effort is what all members together spent on a fleet.
type effort struct {
	elapsed          time.Duration
	etcdCPU, shimCPU time.Duration
	requests         float64 // gRPC calls and streams that were started
	machine          machineUse
}

func (e effort) ofACore(cpu time.Duration) string {
	return fmt.Sprintf("%.0f %%", 100*cpu.Seconds()/e.elapsed.Seconds())
}

// effortFor measures the effort over a window.
func (b *testbed) effortFor(ctx context.Context, clients *runningFleet, window time.Duration) (effort, error) {
	start := time.Now()
	before, err := b.totalEffort(ctx, clients)
	if err != nil {
		return effort{}, err
	}
	ticks := readMachineTicks()
	if !clock.Sleep(ctx, window) {
		return effort{}, ctx.Err()
	}
	elapsed, machine := time.Since(start), readMachineTicks().useSince(ticks)
	after, err := b.totalEffort(ctx, clients)
	return effort{
		elapsed: elapsed, etcdCPU: after.etcdCPU - before.etcdCPU, shimCPU: after.shimCPU - before.shimCPU,
		requests: after.requests - before.requests, machine: machine,
	}, err
}

func (b *testbed) totalEffort(ctx context.Context, clients *runningFleet) (e effort, err error) {
	if err := clients.checkRunning(); err != nil {
		return e, err
	}
	for _, m := range b.Members() {
		e.etcdCPU += m.Etcd().CPU()
		if m.HasShim {
			e.shimCPU += m.Shim().CPU()
		}
		started, err := m.Metric(ctx, "grpc_server_started_total")
		if err != nil {
			return e, err
		}
		e.requests += started
	}
	return e, nil
}
