package bench

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

const (
	// settleTime is how long after its last client is ready a fleet is measured. Some searches for shims and some
	// surveys are still to come then.
	settleTime = 7 * time.Second
	// clientsPerProcess spreads a fleet over several threads and heaps. A hundred clients that start on one thread can
	// stall each other for seconds and lose their sessions, which a real fleet does not suffer.
	clientsPerProcess = 25
)

// runningFleet is the processes of a fleet.
type runningFleet struct {
	processes []fleetProcess
}

type fleetProcess struct {
	*cluster.Process
	input io.Writer
	lines *bufio.Reader
}

// launchFleet returns when all clients are ready. They run in a role of this program.
func (b *testbed) launchFleet(ctx context.Context, role string, f fleet) (*runningFleet, error) {
	running := &runningFleet{}
	count := (f.Clients + clientsPerProcess - 1) / clientsPerProcess
	for i := range count {
		share := f
		share.Clients, share.StartEvery = (f.Clients+i)/count, f.StartEvery*time.Duration(count)
		p, err := b.spawnFleet(role, share, fmt.Sprintf("%s-%d.log", role, i))
		if err != nil {
			running.kill()
			return nil, err
		}
		running.processes = append(running.processes, p)
	}
	if err := running.awaitLines(ctx, time.Minute+time.Duration(f.Clients)*f.StartEvery); err != nil {
		return nil, fmt.Errorf("%d clients did not become ready; use an idle machine or a lower --start-rate: %w", f.Clients, err)
	}
	return running, nil
}

func (b *testbed) spawnFleet(role string, f fleet, log string) (p fleetProcess, err error) {
	arg, err := json.Marshal(f)
	if err != nil {
		return p, err
	}
	cmd, err := cluster.Role(b.network, "application", role, string(arg))
	if err != nil {
		return p, err
	}
	lowerPriority(cmd)
	cmd.Env = append(cmd.Environ(), "GOMAXPROCS=1") // Idle threads of so many processes would spin for work.
	if p.input, err = cmd.StdinPipe(); err != nil {
		return p, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return p, err
	}
	p.lines = bufio.NewReader(stdout)
	p.Process, err = cluster.Spawn(cmd, filepath.Join(b.dir, log))
	return p, err
}

// lowerPriority keeps the clients from taking the CPU from the members, which would have hosts of their own.
func lowerPriority(cmd *exec.Cmd) {
	if nice, err := exec.LookPath("nice"); err == nil {
		cmd.Path, cmd.Args = nice, append([]string{"nice", "-n", "10", cmd.Path}, cmd.Args[1:]...)
	}
}

// awaitLines waits for the next line of each process. It ends the fleet if that takes too long.
func (f *runningFleet) awaitLines(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer context.AfterFunc(ctx, f.kill)()
	for _, p := range f.processes {
		if _, err := p.lines.ReadString('\n'); err != nil {
			f.kill()
			return fmt.Errorf("waited up to %v: %w", timeout, endedEarly(p.Process))
		}
	}
	return nil
}

func (f *runningFleet) checkRunning() error {
	for _, p := range f.processes {
		select {
		case <-p.Done:
			return endedEarly(p.Process)
		default:
		}
	}
	return nil
}

func (f *runningFleet) kill() {
	for _, p := range f.processes {
		p.Kill()
	}
}
