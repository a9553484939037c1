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

// Role is what a program that starts applications gives to [cluster.Main].
var Role = map[string]func(){"load": main}

// Config is what an application does.
type Config struct {
	Client    string            // Ours, Official or one of Others
	Gateway   string            // if not "": the client knows only this address, where a gateway relays to the endpoints
	Endpoints []string          //
	Shims     map[string]string // the address of an endpoint's shim
	NameShims bool              // the client is given Shims even with a Shared endpoint
	Prefix    string            // of all its keys
	Writers   int               // 0: a bit of everything; else only so many writers, each with a key of its own
	Compare   bool              // these write by a Txn that compares the key's mod revision

	Shared      string        // if not "": the client knows only this name or load balancer, and no shim address
	Certs       cluster.Certs // zero: no TLS
	Auth        bool          // log in as [cluster.AppUser]
	QuietRanges bool          // also watch a prefix of [QuietKey]
	GRPC        bool          // the Gateway runs with --grpc, so the connection to it is at no particular member
	Profile     Profile

	LockRPCs     bool          // more workers contend for locks by etcd's Lock and Campaign RPCs
	LockDeadline time.Duration // they give a call up after so long, and repeat it; 0: they wait

	Habits habit.Set // for the scenarios of this module
}

// App is an application that runs.
type App struct {
	*cluster.Process
	finish func() // asks the application to end
	kill   func() // ends it at once

	mu      sync.Mutex
	records []Record
	rest    []byte // of a line that is not yet whole
	broken  error
}

// Start starts an application at a host of the network.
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
	a := &App{}
	cmd.Stdout = a
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	a.Process, err = cluster.Spawn(cmd, log)
	a.finish, a.kill = func() { stdin.Close() }, a.Process.Kill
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

// Write takes what the application prints: a record a line.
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
		a.records = append(a.records, r)
	}
}

// Records is what the application has recorded until now, in the order in which it ended.
func (a *App) Records() []Record {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.records)
}

// Kill ends the application at once and waits for its end.
func (a *App) Kill() { a.kill() }

// Stop has the application finish what it does and close its client, and returns all records.
func (a *App) Stop() ([]Record, error) {
	a.finish()
	select {
	case <-a.Done:
	case <-time.After(callTimeout + 10*time.Second):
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
