//go:build acceptance

package acceptance

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

func TestLeaderLossFailsHardlyAnyWriteAfterAPause(t *testing.T) {
	// Without the quorum check before a write, the partition fails nine or more.
	const maxFailed = 4
	simulate(t, func(t *testing.T) {
		var library, gateway pausingWriters
		for seed, kind := range []fault.Kind{fault.Cut, fault.HostUnreachable, fault.Frozen} {
			writeThroughLeaderLoss(t, kind, uint64(seed), &library, &gateway)
			t.Logf("after %s, %d writes of the library and %d of the gateway have failed", kind, library.failed.Load(), gateway.failed.Load())
		}
		if library.failed.Load() > maxFailed || gateway.failed.Load() > maxFailed {
			t.Errorf("want at most %d failed writes of each", maxFailed)
		}
	})
}

// writeThroughLeaderLoss starts a cluster with shims, TLS and passwords, and has both clients write through one fault.
// The seed decides the pauses and the time of the fault.
func writeThroughLeaderLoss(t *testing.T, kind fault.Kind, seed uint64, library, gateway *pausingWriters) {
	const (
		margin = 2 * time.Second // The writers work for so long before and after the fault.
		// faultLength is below etcd's request timeout of 7 s, so a write that only waits for the heal can still succeed.
		faultLength = 5 * time.Second
	)
	c, err := cluster.Start(t.Context(), cluster.Config{
		Network: newNetwork(t), Dir: t.TempDir(), Shims: 3, TLS: true, Auth: true,
		StandardPorts: true,                        // Clients find the shims, and faults affect discovered members.
		EtcdFlags:     []string{"--bcrypt-cost=4"}, // A login must not take the CPU from the election.
	})
	must(t, err)
	defer c.Close()
	server := c.Members()[0].Certs() // Every member's certificate names the clients' host too.
	flags := append(c.ClientFlags(), "--grpc", "--cert-file", server.Cert, "--key-file", server.Key, "--trusted-ca-file", server.CA, "--lend-certificate")
	process, address, err := cluster.Gateway(t.Context(), c.Network(), cluster.ClientHost, "shim", c.Endpoints(), t.TempDir()+"/log", flags...)
	must(t, err)
	defer process.Kill()
	viaLibrary, err := client.New(c.ClientConfig())
	must(t, err)
	defer viaLibrary.Close()
	cfg := c.ClientConfig()
	cfg.Endpoints = []string{c.URL(address)}
	viaGateway, err := clientv3.New(cfg)
	must(t, err)
	defer viaGateway.Close()

	working, stop := context.WithCancel(t.Context())
	defer library.workers.Wait()
	defer gateway.workers.Wait()
	defer stop()
	library.start(working, t, viaLibrary, seed)
	gateway.start(working, t, viaGateway, seed)
	random := rand.New(rand.NewPCG(seed, 0))
	time.Sleep(margin + time.Duration(random.Int64N(int64(time.Second)))) // The fault must not be in step with any timer.
	leader, err := c.Leader(t.Context())
	must(t, err)
	must(t, kind.InjectFor(t.Context(), c, leader, faultLength))
	time.Sleep(margin)
}

// pausingWriters counts the failed Puts of writers that pause for 250 ms on average before each.
type pausingWriters struct {
	workers sync.WaitGroup
	failed  atomic.Int64
}

// start makes a first write, and starts the writers. They begin no Put after working has ended, but finish the one in flight.
func (w *pausingWriters) start(working context.Context, t *testing.T, cli *clientv3.Client, seed uint64) {
	must(t, putWithTimeout(t, cli, setupTimeout))
	for i := range uint64(17) {
		random := rand.New(rand.NewPCG(seed, i+1))
		w.workers.Go(func() {
			for clock.Sleep(working, time.Duration(random.Int64N(int64(500*time.Millisecond)))) {
				if putWithTimeout(t, cli, 10*time.Second) != nil {
					w.failed.Add(1)
				}
			}
		})
	}
}
