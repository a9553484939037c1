package cluster

import (
	"cmp"
	"context"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"

	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
)

// simulated returns the network if it is that of a simulation, and otherwise nil.
func simulated(n Network) virtual.Network {
	v, _ := n.(virtual.Network)
	return v
}

// dialOptionsAt put a gRPC client at a host of a simulated network. Real networks tell hosts by their addresses.
func dialOptionsAt(n Network, host string) []grpc.DialOption {
	if v := simulated(n); v != nil {
		return []grpc.DialOption{grpc.WithContextDialer(v.Dialer(host))}
	}
	return nil
}

// dialerOutside returns a dialer for the addresses of [Network.Listen].
func dialerOutside(n Network) virtual.Dial {
	if v := simulated(n); v != nil {
		return v.Dialer(virtual.Outside)
	}
	return realSockets{}.Dial
}

type realSockets struct{}

func (realSockets) Listen(address string) (net.Listener, error) { return net.Listen("tcp", address) }

func (realSockets) Dial(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// spawnSimulated runs the role of cmd as goroutines. It closes the log when they have ended.
func spawnSimulated(command virtual.Command, cmd *exec.Cmd, log *os.File) (*Process, error) {
	program := virtual.Program{Role: commandRole(cmd), Args: cmd.Args[1:], Stdout: cmp.Or(cmd.Stdout, io.Writer(log)), Stderr: log}
	if program.Role == balancerRole {
		program.Main = func(_ context.Context, sockets virtual.Sockets) error {
			return runBalancer(sockets, program.Args[0], program.Args[1])
		}
	}
	running, err := command.Start(program)
	if err != nil {
		log.Close()
		return nil, err
	}
	p := &Process{Log: log.Name(), Done: make(chan struct{}), simulated: running}
	go func() {
		running.Wait()
		log.Close()
		close(p.Done)
	}()
	return p, nil
}

// commandRole is empty unless the command comes from [Role].
func commandRole(cmd *exec.Cmd) string {
	for _, variable := range cmd.Env {
		if role, found := strings.CutPrefix(variable, roleVariable+"="); found {
			return role
		}
	}
	return ""
}
