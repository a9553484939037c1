package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/simulation/member"
	"github.com/quorumwise/quorumwise/e2e/internal/simulation/memnet"
	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
)

const (
	// maxLoadTime is how long a program can take to start. It keeps the timers of processes from coinciding.
	maxLoadTime = 5 * time.Millisecond
	// healthySync is how long a disk without a fault takes for a sync.
	healthySync = 500 * time.Microsecond
)

// command implements [virtual.Command].
type command struct {
	network *Network
	host    string
}

func (command) Error() string {
	return "a simulated network cannot run a real process: start the command with cluster.Spawn"
}

// process implements [virtual.Process].
type process struct {
	command
	program virtual.Program
	sockets *memnet.Process

	interrupt context.CancelFunc
	killed    chan struct{}
	done      chan struct{}
	exitCode  int // It is set before done is closed.

	frozen, wasKilled bool // The lock of the network guards them.
}

func (c command) Start(program virtual.Program) (virtual.Process, error) {
	n := c.network
	p := &process{command: c, program: program, sockets: n.wires.NewProcess(c.host), killed: make(chan struct{}), done: make(chan struct{})}
	main, err := p.main()
	if err != nil {
		return nil, err
	}
	var ctx context.Context
	ctx, p.interrupt = context.WithCancel(context.Background())
	n.mu.Lock()
	n.processes = append(n.processes, p)
	if program.Role == "etcd" && !slices.Contains(n.members, c.host) {
		n.members = append(n.members, c.host)
	}
	n.mu.Unlock()
	p.note("starts")
	go func() {
		time.Sleep(rand.N(maxLoadTime))
		p.exit(main(ctx))
	}()
	return p, nil
}

// main returns the function that the process runs, which returns the exit code.
func (p *process) main() (func(context.Context) int, error) {
	switch {
	case p.program.Main != nil:
		return func(ctx context.Context) int { return p.report(p.program.Main(ctx, p.sockets)) }, nil
	case p.program.Role == "shim":
		return p.runQuorumshim, nil
	case p.program.Role == "etcd":
		host := member.Host{Sockets: p.sockets, Log: p.program.Stderr, Killed: p.killed, AwaitThaw: p.awaitThaw, Sync: p.sync, Note: p.note}
		return func(ctx context.Context) int { return p.report(member.Run(ctx, host, p.program.Args)) }, nil
	}
	return nil, fmt.Errorf("the simulation cannot run %q with the role %q: use the built-in etcd and quorumshim", p.program.Args, p.program.Role)
}

func (p *process) report(err error) (exitCode int) {
	if err == nil {
		return 0
	}
	fmt.Fprintln(p.program.Stderr, err)
	return 1
}

// runQuorumshim runs the real command. A kill ends a shim or a gateway by closing its listener.
func (p *process) runQuorumshim(ctx context.Context) int {
	args := p.program.Args
	if p.name() == "shim" {
		metrics := "http://" + p.network.address(p.host, virtual.MetricsPort).String()
		// Late writes are dropped through the kernel, which does not know these connections.
		args = slices.Concat(args[:1], []string{"--etcd-metrics-url", metrics, "--drop-late-writes=false"}, args[1:])
	}
	root := newCommand()
	root.SetOut(p.program.Stdout)
	root.SetErr(p.program.Stderr)
	return execute(ctx, root, args)
}

// name is what the timeline calls the process.
func (p *process) name() string {
	switch args := p.program.Args; {
	case p.program.Role != "shim" || len(args) == 0:
		return p.program.Role
	case args[0] == "serve":
		return "shim"
	default:
		return args[0]
	}
}

func (p *process) note(event string) { p.network.timeline.add(p.name()+" "+event, p.host) }

func (p *process) exit(code int) {
	n := p.network
	n.mu.Lock()
	n.processes = slices.DeleteFunc(n.processes, func(other *process) bool { return other == p })
	if p.exitCode = code; p.wasKilled {
		p.exitCode = -1
	} else {
		p.note(fmt.Sprint("exits with ", code))
	}
	n.mu.Unlock()
	p.sockets.Kill()
	p.interrupt()
	close(p.done)
}

func (p *process) Wait() int {
	<-p.done
	return p.exitCode
}

func (p *process) hasEnded() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

func (p *process) Signal(signal os.Signal) error {
	switch {
	case p.hasEnded():
		return os.ErrProcessDone
	case signal == os.Kill:
		p.note("is killed")
		p.kill()
	default:
		p.note("is told to stop")
		p.interrupt()
	}
	return nil
}

// kill cuts the process off first, so that nobody sees its goroutines end in an orderly way.
func (p *process) kill() {
	p.sockets.Kill()
	n := p.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if p.wasKilled {
		return
	}
	p.wasKilled, p.frozen = true, false
	close(p.killed)
	n.changed.Broadcast()
	if p.name() != "shim" && p.name() != "etcd" {
		p.interrupt() // These two would take their time for an orderly stop.
	}
}

// Freeze stops the sockets of the process, and the raft loop of a member. Its other timers go on.
func (p *process) Freeze() error { return p.setFrozen(true, "is frozen") }

func (p *process) Thaw() error { return p.setFrozen(false, "thaws") }

func (p *process) setFrozen(frozen bool, event string) error {
	n := p.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if p.wasKilled || p.hasEnded() {
		return os.ErrProcessDone
	}
	p.frozen = frozen
	p.sockets.SetFrozen(frozen)
	n.changed.Broadcast()
	p.note(event)
	return nil
}

func (p *process) awaitThaw() {
	n := p.network
	n.mu.Lock()
	defer n.mu.Unlock()
	for p.frozen {
		n.changed.Wait()
	}
}

// sync waits for the disk of the host.
func (p *process) sync() {
	n := p.network
	n.mu.Lock()
	for n.disks[p.host].hangs && !p.wasKilled {
		n.changed.Wait()
	}
	latency := max(n.disks[p.host].latency, healthySync)
	n.mu.Unlock()
	time.Sleep(latency)
	p.awaitThaw()
}
