package scenario

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// Act injects a fault. It returns a function that heals the fault, or nil if there is nothing to heal.
type Act func(ctx context.Context, s *Stage) (undo func() error, err error)

// one injects a fault at the target.
func one(of Target, inject fault.Injector) Act {
	return func(ctx context.Context, s *Stage) (func() error, error) {
		m, err := s.hit(ctx, of)
		if err != nil {
			return nil, err
		}
		return inject(s.Cluster, m)
	}
}

func cut(of Target) Act    { return one(of, fault.Cut.Inject) }
func freeze(of Target) Act { return one(of, fault.Frozen.Inject) }
func kill(of Target) Act   { return one(of, fault.Killed.Inject) }

// peers gives a fault to what a member and the others send each other.
func peers(of Target, f cluster.Fault) Act { return one(of, fault.OnLinks(fault.Peers, f)) }

// link cuts a follower off from the leader alone.
func link(ctx context.Context, s *Stage) (func() error, error) {
	l, err := leader(ctx, s)
	if err != nil {
		return nil, err
	}
	f, err := s.hit(ctx, follower)
	if err != nil {
		return nil, err
	}
	return fault.SetLinks(s.Network, fault.BothWays(l.Name, f.Name), drop)
}

// clients gives a fault to what the applications and a member send each other. A nil target means all members.
func clients(of Target, f cluster.Fault) Act {
	return func(ctx context.Context, s *Stage) (func() error, error) {
		members, err := s.hitOrAll(ctx, of)
		if err != nil {
			return nil, err
		}
		var links []fault.Link
		for _, app := range slices.AppendSeq([]string{cluster.ClientHost}, maps.Values(Hosts)) {
			for _, m := range members {
				links = append(links, fault.BothWays(app, m.Name)...)
			}
		}
		return fault.SetLinks(s.Network, links, f)
	}
}

// hitOrAll returns the target, or all members if that is nil.
func (s *Stage) hitOrAll(ctx context.Context, of Target) ([]*cluster.Member, error) {
	if of == nil {
		return s.Cluster.Members(), nil
	}
	m, err := s.hit(ctx, of)
	return []*cluster.Member{m}, err
}

// pause stops the applications themselves.
func pause(_ context.Context, s *Stage) (func() error, error) {
	if s.PauseApps != nil {
		return func() error { return s.PauseApps(false) }, s.PauseApps(true)
	}
	all := func(do func(*cluster.Process) error) (err error) {
		for _, a := range s.Apps {
			err = errors.Join(err, do(a.Process))
		}
		return err
	}
	return func() error { return all((*cluster.Process).Thaw) }, all((*cluster.Process).Freeze)
}

// every applies a fault to all members at the same time.
func every(do, back func(*cluster.Member) error) Act {
	return func(_ context.Context, s *Stage) (func() error, error) {
		members := s.Cluster.Members()
		each := func(do func(*cluster.Member) error) (err error) {
			for _, m := range members {
				err = errors.Join(err, do(m))
			}
			return err
		}
		return func() error { return each(back) }, each(do)
	}
}

func freezeEtcd(m *cluster.Member) error { return m.Etcd().Freeze() }
func thawEtcd(m *cluster.Member) error   { return m.Etcd().Thaw() }

// syncTakes sets the latency of a member's fdatasync calls.
func syncTakes(latency time.Duration) func(*cluster.Member) error {
	return func(m *cluster.Member) error { return m.SlowDisk(latency) }
}

func slowDisk(of Target, latency time.Duration) Act {
	return one(of, fault.Reversible(syncTakes(latency), syncTakes(0)))
}

func slowDisks(latency time.Duration) Act { return every(syncTakes(latency), syncTakes(0)) }

// terminateShim makes a shim report its member as draining, and exit after its --drain-time.
func terminateShim(m *cluster.Member) error { return m.Shim().Signal(syscall.SIGTERM) }

func restartShim(m *cluster.Member) error {
	m.Shim().Kill()
	return m.StartShim()
}

func drain(of Target) Act { return one(of, fault.Reversible(terminateShim, restartShim)) }

func addLearner(ctx context.Context, s *Stage) (func() error, error) {
	_, err := s.Cluster.Add(ctx, true)
	return nil, err
}

// busy takes the machine's CPUs: they are shared with as many endless loops.
func busy(context.Context, *Stage) (func() error, error) {
	var loops []*cluster.Process
	undo := func() error {
		for _, l := range loops {
			l.Kill()
		}
		return nil
	}
	for range runtime.NumCPU() {
		l, err := cluster.Spawn(exec.Command("sh", "-c", "while :; do :; done"), os.DevNull)
		if err != nil {
			return undo, err
		}
		loops = append(loops, l)
	}
	return undo, nil
}

// transfer moves the leadership to a follower.
func transfer(ctx context.Context, s *Stage) (func() error, error) {
	f, err := follower(ctx, s)
	if err != nil {
		return nil, err
	}
	current, err := s.Cluster.Leader(ctx)
	if err != nil {
		return nil, err
	}
	return nil, s.recordTransfer(ctx, current, false, func() error { return s.Cluster.Transfer(ctx, f) })
}

// rolling does something to one member after the other.
func rolling(do func(context.Context, *Stage, *cluster.Member) error) Act {
	return func(ctx context.Context, s *Stage) (func() error, error) {
		for _, m := range s.Cluster.Members() {
			if err := do(ctx, s, m); err != nil {
				return nil, err
			}
			clock.Sleep(ctx, time.Second)
		}
		return nil, nil
	}
}

func restart(ctx context.Context, s *Stage, m *cluster.Member) error {
	current, err := leader(ctx, s)
	if err != nil {
		return err
	}
	stop := func() error {
		m.Etcd().Stop(10 * time.Second)
		return nil
	}
	if m == current {
		err = s.recordTransfer(ctx, m, true, stop)
	} else {
		err = stop()
	}
	if err != nil {
		return err
	}
	if err := m.Start(); err != nil {
		return err
	}
	return m.Ready(ctx)
}

func defragment(ctx context.Context, _ *Stage, m *cluster.Member) error {
	_, err := m.Client().Defragment(ctx, m.Client().Endpoints()[0])
	return err
}

// drained does it while the member drains: the command that 'quorumshim drain' runs is one that ends with its input.
func drained(do func(context.Context, *Stage, *cluster.Member) error) func(context.Context, *Stage, *cluster.Member) error {
	return func(ctx context.Context, s *Stage, m *cluster.Member) error {
		if s.options.simulation != nil {
			return s.whileDraining(ctx, m, do)
		}
		cmd, err := s.drainCommand(m, "--", "cat")
		if err != nil {
			return err
		}
		var said bytes.Buffer
		cmd.Stderr = &said
		in, _ := cmd.StdinPipe()
		out, _ := cmd.StdoutPipe()
		if err := cmd.Start(); err != nil {
			return err
		}
		io.WriteString(in, "clients have left\n")
		if _, err = bufio.NewReader(out).ReadString('\n'); err == nil {
			err = do(ctx, s, m)
		}
		in.Close()
		if err = errors.Join(err, cmd.Wait()); err != nil {
			err = fmt.Errorf("drain %s: %w: %s", m.Name, err, &said)
		}
		return err
	}
}

// drainCommand is 'quorumshim drain' for the member, with further arguments.
func (s *Stage) drainCommand(m *cluster.Member, args ...string) (*exec.Cmd, error) {
	etcd := s.Cluster.URL(m.Client().Endpoints()[0])
	shim, err := s.Network.Listen(m.Name, cluster.ShimPort)
	if err != nil {
		return nil, err
	}
	// The command looks for the shim on the host that the member advertises.
	if s.options.StandardPorts || s.options.Topology.Shared() {
		etcd, shim = m.Endpoint(), m.ShimAddress()
	}
	_, port, _ := net.SplitHostPort(shim)
	return cluster.Role(s.Network, m.Name, "shim", slices.Concat(
		[]string{"drain", m.Name, "--endpoints", etcd, "--shim-port", port, "--drain-time", "3s"},
		s.Cluster.ClientFlags(), s.options.rootFlags(), args,
	)...)
}

// grow adds a learner and gives it its vote.
func grow(ctx context.Context, s *Stage) (func() error, error) {
	m, err := s.Cluster.Add(ctx, true)
	if err != nil {
		return nil, err
	}
	return nil, s.Cluster.Promote(ctx, m)
}

// replace adds a member and removes another one.
func replace(of Target) Act {
	return func(ctx context.Context, s *Stage) (func() error, error) {
		if _, err := grow(ctx, s); err != nil {
			return nil, err
		}
		m, err := s.hit(ctx, of)
		if err != nil {
			return nil, err
		}
		return nil, s.Cluster.Remove(ctx, m)
	}
}

// both does the second thing while the first lasts, that much later.
func both(first Act, later time.Duration, second Act) Act {
	return func(ctx context.Context, s *Stage) (func() error, error) {
		undoFirst, err := first(ctx, s)
		if err != nil {
			return nil, err
		}
		clock.Sleep(ctx, later)
		undoSecond, err := second(ctx, s)
		return func() error { return errors.Join(undo(undoFirst), undo(undoSecond)) }, err
	}
}

// repeat does something again and again, and takes it back each time.
func repeat(times int, act Act, lasting, between time.Duration) Act {
	return func(ctx context.Context, s *Stage) (func() error, error) {
		for range times {
			back, err := act(ctx, s)
			if err != nil {
				return back, err
			}
			clock.Sleep(ctx, lasting)
			if err := undo(back); err != nil {
				return nil, err
			}
			clock.Sleep(ctx, between)
		}
		return nil, nil
	}
}

func undo(back func() error) error {
	if back == nil {
		return nil
	}
	return back()
}
