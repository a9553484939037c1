package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
)

const balancerRole = "cluster-balancer"

// balancer is a TCP load balancer at [ClientHost]. Like a Kubernetes Service, it skips members that
// are down and knows nothing about quorum. It is a process, so that it can run in a network namespace.
type balancer struct {
	process    *Process
	address    string
	file       string // the generation, followed by the backends
	generation int
}

func startBalancer(ctx context.Context, n Network, dir string) (*balancer, error) {
	address, err := n.Listen(ClientHost, ClientPort)
	if err != nil {
		return nil, err
	}
	b := &balancer{address: address, file: filepath.Join(dir, "balancer.backends")}
	if err := b.setBackends(nil); err != nil {
		return nil, err
	}
	cmd, err := Role(n, ClientHost, balancerRole, address, b.file)
	if err != nil {
		return nil, err
	}
	if b.process, err = Spawn(cmd, filepath.Join(dir, "balancer.log")); err != nil {
		return nil, err
	}
	return b, b.process.awaitListener(ctx, n, "the load balancer", address)
}

// setBackends takes effect with the next connection, and restarts the round robin.
func (b *balancer) setBackends(backends []string) error {
	b.generation++
	if err := os.WriteFile(b.file+".new", fmt.Appendln(nil, b.generation, strings.Join(backends, " ")), 0o644); err != nil {
		return err
	}
	return os.Rename(b.file+".new", b.file)
}

// runBalancer is the main function of the load balancer's process.
func runBalancer(sockets virtual.Sockets, address, file string) error {
	listener, err := sockets.Listen(address)
	if err != nil {
		return err
	}
	var generation string
	for next := 0; ; next++ {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		current, list, _ := strings.Cut(string(text), " ")
		backends := strings.Fields(list)
		if current != generation || next >= len(backends) {
			generation, next = current, 0
		}
		go forward(sockets, conn, slices.Concat(backends[next:], backends[:next]))
	}
}

// forward joins the client with the first backend that accepts a connection.
func forward(sockets virtual.Sockets, client net.Conn, backends []string) {
	defer client.Close()
	for _, address := range backends {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		backend, err := sockets.Dial(ctx, address)
		cancel()
		if err != nil {
			continue
		}
		var requests sync.WaitGroup
		requests.Go(func() {
			io.Copy(backend, client)
			backend.Close()
		})
		io.Copy(client, backend)
		client.Close()
		requests.Wait()
		return
	}
}
