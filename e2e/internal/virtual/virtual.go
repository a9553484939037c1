// Package virtual is for the packages that start clusters and play scenarios, and has what they need to know about the
// simulation. That is a network whose processes are goroutines, and whose connections are not sockets. It lets them use
// one without importing the simulation, and without exporting a name for it.
package virtual

import (
	"context"
	"io"
	"net"
	"os"
	"time"
)

// Outside is the host of whoever bypasses all faults of the network.
const Outside = ""

// MetricsPort is where a simulated member serves its own metrics, in plain text.
const MetricsPort = 2381

// Dial connects to a host:port.
type Dial = func(ctx context.Context, address string) (net.Conn, error)

// Network is implemented by a cluster.Network that is simulated.
type Network interface {
	// Dialer returns the dialer of a host.
	Dialer(host string) Dial
	// SetRTT puts two hosts apart, whatever faults their links get.
	SetRTT(a, b string, rtt time.Duration)
	// UseFIFO makes all connections from one host to another wait in one queue for a limited bandwidth.
	UseFIFO(from, to string)
	// SlowDisk makes each sync of the host's write-ahead log take the given time.
	SlowDisk(host string, latency time.Duration)
	// HangDisk makes those syncs wait, or lets them go on.
	HangDisk(host string, hangs bool)
	// ForgetConnections drops all further packets of the connections that a host has dialled so far.
	ForgetConnections(host string)
	// RedirectClients leads new connections to the etcd and the shim of one host to another host, except from [Outside].
	RedirectClients(from, to string)
	// Note adds a line to the timeline of the run.
	Note(text string)
	// NoteFinding records that the run has broken a rule.
	NoteFinding(rule, text string)
	// NoteRemark records something that counts towards a measure, but breaks no rule.
	NoteRemark(measure, text string)
}

// Command is the Err of an exec.Cmd that a simulated network has prepared. So the command cannot be started as
// a real process by mistake.
type Command interface {
	error
	Start(Program) (Process, error)
}

// Program is what a simulated process runs.
type Program struct {
	Role           string // The simulation itself knows "etcd" and "shim".
	Main           Main   // It is needed for any other role.
	Args           []string
	Stdout, Stderr io.Writer
}

// Main is the main function of a simulated process. A signal ends ctx, and a kill also closes the sockets.
type Main func(ctx context.Context, sockets Sockets) error

// Sockets are those of one process.
type Sockets interface {
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// Process is a running [Program].
type Process interface {
	// Wait returns the exit code when the process has ended, or -1 if it was killed.
	Wait() int
	// Signal kills the process with os.Kill, and asks it to end with any other signal.
	Signal(os.Signal) error
	Freeze() error
	Thaw() error
}

type networkKey struct{}

// With returns a context under which scenarios are played on the network.
func With(ctx context.Context, n Network) context.Context {
	return context.WithValue(ctx, networkKey{}, n)
}

// From returns the network that was given to [With], or nil.
func From(ctx context.Context) Network {
	n, _ := ctx.Value(networkKey{}).(Network)
	return n
}
