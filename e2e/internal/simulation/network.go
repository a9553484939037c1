package simulation

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/measure"
	"github.com/quorumwise/quorumwise/e2e/internal/simulation/member"
	"github.com/quorumwise/quorumwise/e2e/internal/simulation/memnet"
	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
	"github.com/quorumwise/quorumwise/e2e/judge"
)

// Network is a [cluster.Network] whose processes are goroutines. Each host has one address for all who dial it, and
// it is the dialer that says whose faults apply.
type Network struct {
	wires    *memnet.Network
	timeline *timeline

	mu        sync.Mutex // Guards the fields below, and the state of all processes.
	changed   *sync.Cond // A process has thawed or was killed, or a disk has healed.
	processes []*process // Those that run, in the order of their start.
	disks     map[string]disk
	members   []string // The hosts that have run etcd.
	remarks   measure.Figures
	findings  []judge.Finding
}

var (
	_ cluster.Network = (*Network)(nil)
	_ virtual.Network = (*Network)(nil)
)

type disk struct {
	latency time.Duration
	hangs   bool
}

func newNetwork() *Network {
	n := &Network{wires: memnet.New(), timeline: &timeline{}, disks: map[string]disk{}}
	n.changed = sync.NewCond(&n.mu)
	return n
}

func (n *Network) address(host string, port cluster.Port) netip.AddrPort {
	return netip.AddrPortFrom(n.wires.Address(host), uint16(port))
}

// Listen implements [cluster.Network].
func (n *Network) Listen(host string, port cluster.Port) (string, error) {
	return n.address(host, port).String(), nil
}

// Dial implements [cluster.Network]. The faults of the host apply only with its [Network.Dialer].
func (n *Network) Dial(_, to string, port cluster.Port) (string, error) {
	if port == cluster.PeerPort {
		return net.JoinHostPort(n.wires.Address(to).String(), strconv.Itoa(member.UnusablePeerPort)), nil
	}
	return n.Listen(to, port)
}

// Dialer returns the dialer of a host. Each result is another function, so clients share their checks only if
// they are given the same.
func (n *Network) Dialer(host string) virtual.Dial { return n.wires.NewProcess(host).Dial }

// Command implements [cluster.Network]. Only [cluster.Spawn] can start the result, and only if it comes from
// [cluster.Role].
func (n *Network) Command(host, program string, args ...string) (*exec.Cmd, error) {
	return &exec.Cmd{Path: program, Args: append([]string{program}, args...), Err: command{n, host}}, nil
}

// Set implements [cluster.Network].
func (n *Network) Set(from, to string, f cluster.Fault) error {
	if f.BitsPerSecond < 0 || f.Loss < 0 || f.Loss >= 1 {
		return fmt.Errorf("%d bit/s with a loss of %v: want 0 bit/s or more, and a loss from 0 to less than 1", f.BitsPerSecond, f.Loss)
	}
	if from == virtual.Outside || to == virtual.Outside {
		return errors.New("a fault between hosts without a name: name both")
	}
	if n.wires.Set(from, to, f) {
		n.timeline.add(describe(f), from+">"+to)
	}
	return nil
}

// SetRTT implements [virtual.Network].
func (n *Network) SetRTT(a, b string, rtt time.Duration) { n.wires.SetRTT(a, b, rtt) }

// UseFIFO makes all connections from one host to another wait in one queue for a limited bandwidth, instead of taking turns.
func (n *Network) UseFIFO(from, to string) { n.wires.UseFIFO(from, to) }

// RefuseClients makes all members refuse new connections from clients. Open connections stay.
func (n *Network) RefuseClients() error {
	n.mu.Lock()
	members := slices.Clone(n.members)
	n.mu.Unlock()
	for _, host := range members {
		n.wires.Refuse(n.address(host, cluster.ClientPort))
		n.timeline.add("refuses new clients", host)
	}
	return nil
}

// AcceptClients undoes [Network.RefuseClients].
func (n *Network) AcceptClients() error {
	n.wires.EndRefusals()
	return nil
}

// ForgetConnections drops all further packets of the connections that a host has dialled so far, as a NAT does
// that has lost its state.
func (n *Network) ForgetConnections(host string) {
	n.wires.Forget(host)
	n.timeline.add("a NAT forgets its connections", host)
}

// RedirectClients implements [virtual.Network].
func (n *Network) RedirectClients(from, to string) {
	for _, port := range []cluster.Port{cluster.ClientPort, cluster.ShimPort} {
		n.wires.Redirect(n.address(from, port), n.address(to, port))
	}
	n.timeline.add(fmt.Sprint("clients of ", n.wires.Address(from), " now reach"), to)
}

// SlowDisk implements [virtual.Network].
func (n *Network) SlowDisk(host string, latency time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.disks[host] = disk{latency, n.disks[host].hangs}
	n.timeline.add(fmt.Sprint("a sync takes ", latency), host)
}

// HangDisk implements [virtual.Network].
func (n *Network) HangDisk(host string, hangs bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.disks[host] = disk{n.disks[host].latency, hangs}
	n.changed.Broadcast()
	n.timeline.add(map[bool]string{true: "the disk hangs", false: "the disk goes on"}[hangs], host)
}

// Note adds a line to the timeline.
func (n *Network) Note(text string) { n.timeline.add(text, "") }

// NoteFinding implements [virtual.Network].
func (n *Network) NoteFinding(rule, text string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.findings = append(n.findings, judge.Finding{Rule: judge.Rule(rule), Text: text})
}

// NoteRemark implements [virtual.Network].
func (n *Network) NoteRemark(what, text string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.remarks.Count(measure.Key{Measure: measure.Measure(what)}, text)
}

// Remarks returns the figures of a seed that its records do not show.
func (n *Network) Remarks() measure.Figures {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.remarks)
}

// Findings returns the rules that a scenario has broken on this network.
func (n *Network) Findings() []judge.Finding {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.findings)
}

// Close kills the processes that still run, and ends all connections.
func (n *Network) Close() error {
	n.mu.Lock()
	running := slices.Clone(n.processes)
	n.mu.Unlock()
	for _, p := range running {
		p.kill()
	}
	n.wires.Close()
	for _, p := range running {
		p.Wait()
	}
	return nil
}

// ownerOf returns the newest process that has the address among its arguments.
func (n *Network) ownerOf(address string) (*process, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range slices.Backward(n.processes) {
		if slices.Contains(p.program.Args, address) {
			return p, nil
		}
	}
	return nil, fmt.Errorf("no simulated process was told to listen at %s: give it an address from Network.Listen, as an argument of its own", address)
}
