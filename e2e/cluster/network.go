package cluster

import (
	"fmt"
	"net"
	"os/exec"
	"sync"
	"time"
)

// Port is one of the things that listen at a member's host.
type Port int

// What a member's host offers.
const (
	ClientPort Port = 2379 // etcd, for its clients
	PeerPort   Port = 2380 // etcd, for the other members
	ShimPort   Port = 2378 // the shim

	GatewayPort Port = 23790 // at an application's host: the gateway
)

// ClientHost is the host of the load balancer, and of clients that use [Cluster.Endpoints]. On relays,
// every process that dials those endpoints counts as running there.
const ClientHost = "clients"

// Network is where members and applications run, and what lies between them. A host
// is known by name only and exists from the first time it is named.
type Network interface {
	// Listen is the address at which the host's own process listens. Whoever
	// dials it comes from outside the network: no fault touches him.
	Listen(host string, port Port) (string, error)
	// Dial is the address at which `from` reaches `to`, through all faults between them.
	Dial(from, to string, port Port) (string, error)
	// Command prepares a process at the host.
	Command(host, program string, args ...string) (*exec.Cmd, error)
	// Set replaces what happens to everything that travels in one direction, on
	// connections that either side has dialled. The zero Fault heals.
	Set(from, to string, f Fault) error
	// Close ends the network. Its processes must have ended.
	Close() error
}

// Fault is what a network does to one direction. What it holds back it delivers when
// it is healed, as TCP does, unless the sender has given up for good.
type Fault struct {
	Drop      bool          // nothing arrives
	DropLarge bool          // only small packets arrive
	Delay     time.Duration // everything arrives later by this; relays only

	// DropRequests stops only what the sender writes on connections that it has dialled; relays only.
	// Between members that stops forwarded lease renewals, but not raft, whose messages travel in the
	// responses on streams that are already open.
	DropRequests bool

	BitsPerSecond int     // the bandwidth that all connections share; 0 is unlimited
	Loss          float64 // the probability that a packet is lost and retransmitted, below 1
}

func (f Fault) validate() error {
	if f.BitsPerSecond < 0 {
		return fmt.Errorf("bandwidth of %d bit/s: want 0 (unlimited) or more", f.BitsPerSecond)
	}
	if f.Loss < 0 || f.Loss >= 1 {
		return fmt.Errorf("packet loss of %v: want at least 0 and less than 1, or use Drop", f.Loss)
	}
	return nil
}

// acceptAll serves each connection in a goroutine of the group, until the listener is closed.
func acceptAll(listener net.Listener, group *sync.WaitGroup, serve func(net.Conn)) {
	group.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			group.Go(func() { serve(conn) })
		}
	})
}
