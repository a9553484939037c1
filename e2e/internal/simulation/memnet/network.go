// Package memnet is for the simulation, and provides a TCP network in memory, on which every wait is one that
// testing/synctest understands.
//
// It injects faults as cluster.Relays does: what a fault holds back is delivered when it heals, and no connection
// times out by itself. Send buffers have no limit, so only the flow control of the protocols above slows a sender.
package memnet

import (
	"hash/maphash"
	"net/netip"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
)

// Each link has a latency of its own, so that few events share an instant.
const (
	minLatency    = 100 * time.Microsecond
	latencySpread = 200 * time.Microsecond
)

// Network connects hosts, each of which exists from the first time that it is named.
type Network struct {
	latencySeed maphash.Seed

	mu        sync.Mutex // Guards the fields below, and those of all links, pipes, listeners and processes.
	addresses map[string]netip.Addr
	hosts     map[netip.Addr]string
	links     map[direction]*link
	listeners map[netip.AddrPort]*listener
	refusing  map[netip.AddrPort]bool
	redirects map[netip.AddrPort]netip.AddrPort
	conns     map[*conn]struct{} // The ends that are open.
	dialled   int                // How many connections there have been.
	changed   chan struct{}      // It is closed and replaced when a fault changes, or a process thaws or ends.
	closed    bool
}

type direction struct{ from, to string }

// link is one direction between two hosts.
type link struct {
	latency   time.Duration
	distance  time.Duration // See [Network.SetRTT].
	fault     cluster.Fault
	busyUntil time.Time // With limited bandwidth, when the link is free again.
	isFIFO    bool      // See [Network.UseFIFO].
}

// New returns a network without faults.
func New() *Network {
	return &Network{
		latencySeed: maphash.MakeSeed(), changed: make(chan struct{}),
		addresses: map[string]netip.Addr{}, hosts: map[netip.Addr]string{}, links: map[direction]*link{},
		listeners: map[netip.AddrPort]*listener{}, refusing: map[netip.AddrPort]bool{}, conns: map[*conn]struct{}{},
		redirects: map[netip.AddrPort]netip.AddrPort{},
	}
}

// Address returns the IP address of a host. It is one of loopback, so that a dial with a real socket, which
// is a mistake, does not leave the machine.
func (n *Network) Address(host string) netip.Addr {
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, known := n.addresses[host]; !known {
		number := len(n.addresses) + 1
		address := netip.AddrFrom4([4]byte{127, 77, byte(number >> 8), byte(number)})
		n.addresses[host], n.hosts[address] = address, host
	}
	return n.addresses[host]
}

// link is called with n.mu held.
func (n *Network) link(from, to string) *link {
	d := direction{from, to}
	if n.links[d] == nil {
		n.links[d] = &link{latency: minLatency + time.Duration(maphash.Comparable(n.latencySeed, d)%uint64(latencySpread))}
	}
	return n.links[d]
}

// Set replaces the fault of one direction, and reports whether it was another.
func (n *Network) Set(from, to string, f cluster.Fault) (changed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.link(from, to)
	if l.fault == f {
		return false
	}
	l.fault, l.busyUntil = f, time.Time{}
	for c := range n.conns {
		if c.in.link == l {
			c.in.segment = segment{}
			c.in.wake()
		}
	}
	n.announceChange()
	return true
}

// SetRTT puts two hosts apart. Unlike the delay of a fault, that outlasts [Network.Set].
func (n *Network) SetRTT(a, b string, rtt time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.link(a, b).distance = rtt / 2
	n.link(b, a).distance = rtt / 2
}

// UseFIFO gives one direction a single queue without a limit, in which a small message waits behind all that other
// connections have written before it. By default, connections share a limited bandwidth evenly. What is in this queue keeps
// its time of arrival when the bandwidth changes.
func (n *Network) UseFIFO(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.link(from, to).isFIFO = true
}

// Refuse makes an address refuse new connections, except those from [virtual.Outside].
func (n *Network) Refuse(address netip.AddrPort) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.refusing[address] = true
}

// EndRefusals undoes all calls of [Network.Refuse].
func (n *Network) EndRefusals() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.refusing)
}

// Redirect leads new connections to one address to the listener of another, except those from [virtual.Outside]. The
// dialer sees the address that it has dialled. A connection is redirected only once.
func (n *Network) Redirect(from, to netip.AddrPort) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.redirects[from] = to
}

// Forget drops all further packets of the connections that a host has dialled so far to other hosts, as a NAT does
// that has lost its state.
func (n *Network) Forget(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if c.out.requests && c.process.host == host && c.remote.Addr() != c.local.Addr() {
			c.in.forgotten, c.out.forgotten = true, true
		}
	}
}

// Close ends all connections and listeners, and refuses new ones.
func (n *Network) Close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closed = true
	for c := range n.conns {
		c.close()
	}
	for _, l := range n.listeners {
		l.close()
	}
	n.announceChange()
}

// announceChange is called with n.mu held.
func (n *Network) announceChange() {
	close(n.changed)
	n.changed = make(chan struct{})
}

// awaitChange releases n.mu until the next change, and reports false if done was closed first.
func (n *Network) awaitChange(done <-chan struct{}) bool {
	changed := n.changed
	n.mu.Unlock()
	defer n.mu.Lock()
	select {
	case <-changed:
		return true
	case <-done:
		return false
	}
}

// Process owns sockets at a host.
type Process struct {
	network *Network
	host    string
	address netip.Addr

	frozen, killed bool
}

var _ virtual.Sockets = (*Process)(nil)

// NewProcess returns a process at a host.
func (n *Network) NewProcess(host string) *Process {
	return &Process{network: n, host: host, address: n.Address(host)}
}

// SetFrozen makes the reads and dials of the process wait and holds back what it writes, or ends that. Its host
// still accepts connections for it.
func (p *Process) SetFrozen(frozen bool) {
	n := p.network
	n.mu.Lock()
	defer n.mu.Unlock()
	p.frozen = frozen
	for c := range n.conns {
		if c.process == p && !frozen {
			c.thaw()
		}
	}
	n.announceChange()
}

// Kill closes all sockets of the process, and lets it open no more.
func (p *Process) Kill() {
	n := p.network
	n.mu.Lock()
	defer n.mu.Unlock()
	p.killed, p.frozen = true, false
	for c := range n.conns {
		if c.process == p {
			c.close()
		}
	}
	for _, l := range n.listeners {
		if l.process == p {
			l.close()
		}
	}
	n.announceChange()
}

// hasEnded is called with the network's lock held.
func (p *Process) hasEnded() bool { return p.killed || p.network.closed }
