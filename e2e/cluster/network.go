package cluster

import (
	"fmt"
	"net"
	"os/exec"
	"sync"
	"time"
)

// Port identifies a service on a host by its standard port number. A [Network] may map it to another port.
type Port int

// These are the services that a host can run.
const (
	// ClientPort is where etcd serves its clients.
	ClientPort Port = 2379
	// PeerPort is where etcd serves the other members.
	PeerPort Port = 2380
	// ShimPort is where a member's shim listens.
	ShimPort Port = 2378

	// GatewayPort is where the gateway listens on an application's host.
	GatewayPort Port = 23790
)

// ClientHost is the name of the host on which the load balancer runs, and the clients that use [Cluster.Endpoints]. On
// [Relays], every process that dials those endpoints counts as running on this host.
const ClientHost = "clients"

// Network is a set of virtual hosts, on which members and applications run, and the links between them. A host is
// identified by its name, and is created when that name is first used.
type Network interface {
	// Listen returns the address on which a process of the host should listen. A connection from the test itself to
	// this address bypasses all faults.
	Listen(host string, port Port) (string, error)
	// Dial returns the address that a process on the host from uses to reach a port of the host to. Connections to it
	// are subject to the faults between the two hosts. Dial does not connect.
	Dial(from, to string, port Port) (string, error)
	// Command returns a command that runs a program on the host. Start it with [Spawn].
	Command(host, program string, args ...string) (*exec.Cmd, error)
	// Set replaces the fault for the traffic from one host to another, whichever of them has opened the connection. The
	// zero Fault heals that direction.
	Set(from, to string, f Fault) error
	// Close releases the network's resources. Stop its processes first.
	Close() error
}

// Fault describes how the network disturbs the traffic in one direction between two hosts. The zero value is a healthy
// link. As with TCP's retransmissions, blocked data arrives after the fault is healed, unless the sender has aborted
// the connection.
type Fault struct {
	// Drop blocks all traffic without closing any connection.
	Drop bool
	// DropLarge blocks large packets and lets small ones pass, like an MTU black hole.
	DropLarge bool
	// Delay is added to the latency of all traffic. It needs [Relays].
	Delay time.Duration

	// DropRequests blocks only the data that the sender writes on connections that it has dialled. It needs [Relays].
	// Between members, it blocks forwarded lease renewals but not Raft, whose messages travel in the responses of
	// streams that are already open.
	DropRequests bool

	// BitsPerSecond limits the bandwidth that all connections of the link share. Zero means no limit.
	BitsPerSecond int
	// Loss is the probability that a packet is lost and has to be retransmitted. It must be at least 0 and less than 1.
	Loss float64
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
