package load

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

// Role holds the entry point of an application's child process. A program that calls [Start] must pass it to
// [cluster.Main].
var Role = map[string]func(){"load": main}

// Config describes an application's client and workload. Only Client is required, and all boolean options are off by
// default.
type Config struct {
	// Client selects the client library. It is [Ours], [Official] or a key of [Others].
	Client string
	// Gateway, if set, is the address of a gateway, which becomes the client's only endpoint.
	Gateway string
	// Endpoints lists the members' addresses. Leave it empty, because [Start] appends them.
	Endpoints []string
	// Shims maps each endpoint to the address of its shim. [Start] overwrites it.
	Shims map[string]string
	// NameShims passes Shims to the client even if Shared is set.
	NameShims bool
	// Prefix is prepended to the keys that the application writes. Give each application its own.
	Prefix string
	// Writers, if positive, replaces the standard workload with this number of writers. Each has its own key, abandons
	// a write after 1 s, and then writes a newer value.
	Writers int
	// Compare makes the Writers use a compare-and-swap on the key's mod revision instead of a Put.
	Compare bool

	// Shared, if set, is a DNS name or load balancer for all members, as host:port. It replaces Endpoints, and the
	// client is given no shim addresses unless NameShims is set.
	Shared string
	// Certs holds the client's TLS files. The zero value disables TLS.
	Certs cluster.Certs
	// Auth makes the client log in as [cluster.AppUser].
	Auth bool
	// QuietRanges adds watches of a prefix of [QuietKey] to those of the key itself.
	QuietRanges bool
	// GRPC says that the Gateway runs with --grpc, so that a connection to it is not tied to one member.
	GRPC bool
	// Profile varies the client and the workload. The zero value is the standard workload.
	Profile Profile

	// LockRPCs adds workers that contend for locks with etcd's Lock and Campaign RPCs.
	LockRPCs bool
	// LockDeadline is the timeout of each Lock or Campaign RPC, after which the worker retries. Zero means no timeout.
	LockDeadline time.Duration

	// Habits adds further usage patterns, such as STM transactions and idle periods. It is meant for this module's own
	// scenarios. The zero value adds none.
	Habits habit.Set
}

// App is a running test application.
type App struct {
	// Process is the application's process.
	*cluster.Process
	finish func() // asks the application to end
	kill   func() // ends it at once

	enter    func(phase)   // It is nil for the clients of [Others].
	standsBy chan struct{} // It is closed when the workload has ended.

	mu      sync.Mutex
	records []Record
	checks  []Record // of the recovery check
	rest    []byte   // of a line that is not yet whole
	broken  error
}

// Start starts an application on a host of the network, as a client of the given members. The application logs to the
// file named by log. End it with [App.Stop] or [App.Kill].
func Start(n cluster.Network, host string, members []*cluster.Member, cfg Config, log string) (*App, error) {
	cfg.Shims = map[string]string{}
	for _, m := range members {
		endpoint, err := n.Dial(host, m.Name, cluster.ClientPort)
		if err != nil {
			return nil, err
		}
		cfg.Endpoints = append(cfg.Endpoints, endpoint)
		if cfg.Shims[endpoint], err = n.Dial(host, m.Name, cluster.ShimPort); err != nil {
			return nil, err
		}
		if cfg.NameShims {
			// A discovered member's shim is looked up by its advertised URL, which on relays differs from this host's endpoint.
			cfg.Shims[m.Endpoint()] = cfg.Shims[endpoint]
		}
	}
	if simulated, ok := n.(simulatedNetwork); ok {
		return startInProcess(cfg, simulated.Dialer(host), log)
	}
	return startProcess(n, host, cfg, log)
}

func startProcess(n cluster.Network, host string, cfg Config, log string) (*App, error) {
	cmd, err := cfg.command(n, host)
	if err != nil {
		return nil, err
	}
	a := &App{standsBy: make(chan struct{})}
	cmd.Stdout = a
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	a.Process, err = cluster.Spawn(cmd, log)
	a.finish, a.kill = func() { stdin.Close() }, a.Process.Kill
	if cfg.Client == Ours || cfg.Client == Official {
		a.enter = func(next phase) { fmt.Fprintln(stdin, next) } // If the process has ended, Stop says so.
	}
	return a, err
}

func (c Config) command(n cluster.Network, host string) (*exec.Cmd, error) {
	if c.Client != Ours && c.Client != Official {
		return c.other(n, host)
	}
	arg, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	return cluster.Role(n, host, "load", string(arg))
}

// Write implements io.Writer for the application's standard output, which has one JSON record on each line. Users of
// App do not call it.
func (a *App) Write(p []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.rest = append(a.rest, p...)
	for {
		line, rest, whole := bytes.Cut(a.rest, []byte("\n"))
		if !whole {
			return len(p), nil
		}
		a.rest = rest
		var r Record
		if err := json.Unmarshal(line, &r); err != nil {
			a.broken = fmt.Errorf("the application printed %q: %w", line, err)
			continue
		}
		a.file(r)
	}
}

// Records returns a copy of the records so far, ordered by [Record.End].
func (a *App) Records() []Record {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.records)
}

// Kill kills the application and waits until it has exited.
func (a *App) Kill() { a.kill() }

// Stop shuts the application down gracefully and returns all its records. It also returns an error if the application
// had exited early, printed an invalid record, or had to be killed after 15 s.
func (a *App) Stop() ([]Record, error) {
	a.finish()
	select {
	case <-a.Done:
	case <-time.After(stopTimeout):
		a.Kill()
		return a.Records(), errors.New("the application did not end; its log: " + a.Log)
	}
	records := a.Records()
	if a.broken != nil {
		return records, a.broken
	}
	if len(records) == 0 || records[len(records)-1].What != Closed {
		return records, errors.New("the application ended early; its log: " + a.Log)
	}
	return records, nil
}
