package cluster

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/server/v3/etcdmain"

	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
	"github.com/quorumwise/quorumwise/servershim/cmd/quorumshim/command"
)

// roleVariable tells a copy of this program what it is to be.
const roleVariable = "QUORUMWISE_ROLE"

// slowDiskRole runs etcd with its fdatasync calls intercepted.
const slowDiskRole = "cluster-slow-disk"

// Main must be the first call of every main function or TestMain that starts a cluster. The package starts its child
// processes by executing the current program again, with a role that says what to run. In the parent process, Main
// returns at once. In a child, it runs the role and exits.
//
// The roles "etcd" and "shim" (the quorumshim command) are built in. The map others adds roles by name, and may be nil.
func Main(others map[string]func()) {
	role := os.Getenv(roleVariable)
	os.Unsetenv(roleVariable)
	if role == "" {
		return
	}
	useParentDNS()
	switch {
	case role == balancerRole:
		log.Fatal(runBalancer(realSockets{}, os.Args[1], os.Args[2]))
	case role == slowDiskRole:
		log.Fatal(execOnSlowDisk(os.Args[1], os.Args[2:]))
	case role == "etcd":
		etcdmain.Main(append([]string{"etcd"}, os.Args[1:]...))
	case role == "shim":
		os.Exit(command.Run(os.Args[1:]))
	case others[role] != nil:
		others[role]()
	default:
		fmt.Fprintf(os.Stderr, "%s=%s: this program knows no such role\n", roleVariable, role)
		os.Exit(2)
	}
	os.Exit(0)
}

// Role returns a command that executes the current program on a host of the network, where [Main] runs the given role
// with the arguments. Start the command with [Spawn].
func Role(n Network, host, role string, args ...string) (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd, err := n.Command(host, self, args...)
	if err != nil {
		return nil, err
	}
	cmd.Env = append(withoutSettings(cmd.Environ()), roleVariable+"="+role)
	return cmd, nil
}

// withoutSettings removes the variables that configure etcd and quorumshim. They describe the user's
// own cluster, and etcd exits if one conflicts with a flag.
func withoutSettings(env []string) []string {
	return slices.DeleteFunc(env, func(variable string) bool {
		prefix, _, _ := strings.Cut(variable, "_")
		isSetting := prefix == "ETCD" || prefix == "ETCDCTL" || prefix == "QUORUMSHIM"
		return isSetting && !strings.HasPrefix(variable, "ETCD_UNSUPPORTED_ARCH=")
	})
}

// Gateway starts a gateway for the endpoints on a host, and waits until it listens. It returns the process and the
// host:port for clients. The role "shim" runs the quorumwise gateway, and "etcd" runs etcd's own gateway. The output is
// appended to the file named by log.
//
// The quorumwise gateway is a TCP relay unless the flags have --grpc.
func Gateway(ctx context.Context, n Network, host, role string, endpoints []string, log string, flags ...string) (*Process, string, error) {
	address, err := n.Listen(host, GatewayPort)
	if err != nil {
		return nil, "", err
	}
	args := append([]string{"gateway", "start", "--listen-addr", address, "--endpoints", strings.Join(endpoints, ",")}, flags...)
	if role != "etcd" && !slices.ContainsFunc(flags, namesMode) {
		args = append(args, "--grpc=false")
	}
	cmd, err := Role(n, host, role, args...)
	if err != nil {
		return nil, "", err
	}
	p, err := Spawn(cmd, log)
	if err != nil {
		return nil, "", err
	}
	if err := p.awaitListener(ctx, n, "the gateway", address); err != nil {
		return nil, "", err
	}
	return p, address, nil
}

func namesMode(flag string) bool { return flag == "--grpc" || strings.HasPrefix(flag, "--grpc=") }

// awaitListener waits until the process accepts connections. On an error, the process has ended.
func (p *Process) awaitListener(ctx context.Context, n Network, name, address string) error {
	for {
		select {
		case <-p.Done:
			return fmt.Errorf("%s ended: %s", name, lastLines(p.Log, 5))
		case <-ctx.Done():
			p.Kill()
			return fmt.Errorf("%s does not listen: %w", name, ctx.Err())
		case <-time.After(20 * time.Millisecond):
		}
		if conn, err := dialerOutside(n)(ctx, address); err == nil {
			return conn.Close()
		}
	}
}

// Process is a child process that [Spawn] has started. On Linux, it is killed when the current process exits.
type Process struct {
	// Log is the path of the file that receives the process's output.
	Log string
	// Done is closed when the process has exited.
	Done chan struct{}

	// One of these is set.
	cmd       *exec.Cmd
	simulated virtual.Process
}

// Spawn starts a command from [Role] or [Network.Command]. It appends the command's standard error to the file named by
// log, and also its standard output unless cmd.Stdout is set.
func Spawn(cmd *exec.Cmd, log string) (*Process, error) {
	if err := os.MkdirAll(filepath.Dir(log), 0o755); err != nil {
		return nil, err
	}
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	if command, ok := errors.AsType[virtual.Command](cmd.Err); ok {
		return spawnSimulated(command, cmd, out)
	}
	defer out.Close()
	if cmd.Stdout == nil {
		cmd.Stdout = out
	}
	cmd.Stderr = out
	endWithParent(cmd)
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", cmd.Path, err)
	}
	p := &Process{Log: log, Done: make(chan struct{}), cmd: cmd}
	go func() {
		cmd.Wait()
		close(p.Done)
	}()
	return p, nil
}

// Pid is the process ID.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// ExitCode waits until the process has ended, and returns its exit code, or -1 if a signal ended it.
func (p *Process) ExitCode() int {
	<-p.Done
	if p.simulated != nil {
		return p.simulated.Wait()
	}
	return p.cmd.ProcessState.ExitCode()
}

// Signal sends a signal to the process.
func (p *Process) Signal(sig os.Signal) error {
	if p.simulated != nil {
		return p.simulated.Signal(sig)
	}
	return p.cmd.Process.Signal(sig)
}

// Output returns the contents of the log file, or the reason why it cannot be read.
func (p *Process) Output() string {
	text, err := os.ReadFile(p.Log)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// Kill kills the process and waits until it has exited.
func (p *Process) Kill() {
	p.Signal(os.Kill)
	<-p.Done
}

// Stop sends the process an interrupt signal and waits until it has exited. If that takes longer than the timeout
// patience, Stop kills it.
func (p *Process) Stop(patience time.Duration) {
	p.Signal(os.Interrupt)
	select {
	case <-p.Done:
	case <-time.After(patience):
		p.Kill()
	}
}

// CPU returns the user and system CPU time that the running process has used. It works only on Linux, and returns zero
// elsewhere.
func (p *Process) CPU() (d time.Duration) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid))
	for i, field := range strings.Fields(string(text)) {
		if ticks, _ := strconv.Atoi(field); i == 13 || i == 14 { // in user and in system mode
			d += time.Duration(ticks) * 10 * time.Millisecond
		}
	}
	return d
}

// Freeze suspends the process with SIGSTOP. Its connections stay open, but it answers nothing. Windows does not support
// this.
func (p *Process) Freeze() error {
	if p.simulated != nil {
		return p.simulated.Freeze()
	}
	if err := freeze(p.cmd.Process); err != nil {
		return err
	}
	awaitStop(p.cmd.Process.Pid)
	return nil
}

// Thaw resumes a process that [Process.Freeze] has suspended.
func (p *Process) Thaw() error {
	if p.simulated != nil {
		return p.simulated.Thaw()
	}
	return thaw(p.cmd.Process)
}
