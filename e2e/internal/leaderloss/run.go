// Package leaderloss is for tests and benchmarks, and counts the writes that fail when a cluster loses its leader. The
// official client, our library and the official client behind the gateway write to one cluster through the same fault.
//
// The simulation needs package testing, so the command that prints the table is a test:
//
//	go test -tags acceptance ./e2e/internal/leaderloss -v -timeout 0 [-rows abcd] [-deployment shims,tls] [-real]
package leaderloss

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

const (
	members = 3

	// The fault begins at a random time within maxPhase after the warm-up, so that it is not in step with any timer.
	warmUp   = 2 * time.Second
	maxPhase = time.Second
	// faultLength is below etcd's request timeout of 7 s, so a write that only waits for the heal can still succeed.
	faultLength = 5 * time.Second

	runTimeout = 2 * time.Minute
)

// Client is a way for an application to reach etcd.
type Client int

// The clients of each run.
const (
	Official Client = iota
	Library
	Gateway
	numClients
)

func (c Client) String() string {
	return [numClients]string{"official client", "library", "`gateway --grpc`"}[c]
}

// Count is how many of a client's Puts or Unlocks were lost, and how many it made.
type Count struct{ Lost, Total int }

func (c Count) String() string { return fmt.Sprintf("%d of %d", c.Lost, c.Total) }

// Counts holds the count of each client.
type Counts [numClients]Count

// Plus returns the sums by client.
func (c Counts) Plus(other Counts) Counts {
	for who, n := range other {
		c[who] = Count{c[who].Lost + n.Lost, c[who].Total + n.Total}
	}
	return c
}

// Run is one fault on a cluster of its own.
type Run struct {
	Deployment Deployment
	Workload   Workload
	Fault      fault.Kind
	Seed       uint64 // It decides the pauses and the phase of the fault, but not the choices of etcd or the clients.
}

// Measure starts a cluster with its data in dir, and returns the losses once all calls have ended.
func (r Run) Measure(ctx context.Context, network cluster.Network, dir string) (Counts, error) {
	ctx, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	c, err := cluster.Start(ctx, r.Deployment.clusterConfig(network, dir))
	if err != nil {
		return Counts{}, err
	}
	defer c.Close()
	s := stage{c, r.Workload.latency}
	if err := s.healLinks(); err != nil {
		return Counts{}, err
	}
	gateway, address, err := cluster.Gateway(ctx, network, cluster.ClientHost, "shim", c.Endpoints(), filepath.Join(dir, "gateway.log"), r.Deployment.gatewayFlags(c)...)
	if err != nil {
		return Counts{}, err
	}
	defer gateway.Kill()
	var clients [numClients]*clientv3.Client
	for who := range numClients {
		if clients[who], err = r.connect(ctx, c, who, address); err != nil {
			return Counts{}, fmt.Errorf("connect the %s: %w", who, err)
		}
		defer clients[who].Close()
	}
	return r.play(ctx, s, clients)
}

// connect returns a client that has completed one write.
func (r Run) connect(ctx context.Context, c *cluster.Cluster, who Client, gateway string) (*clientv3.Client, error) {
	if err := r.aimBalancer(ctx, c); err != nil {
		return nil, err
	}
	cfg, open := c.ClientConfig(), clientv3.New
	switch who {
	case Library:
		open = func(cfg clientv3.Config) (*clientv3.Client, error) { return client.New(cfg) }
	case Gateway:
		cfg.Endpoints = []string{c.URL(gateway)}
	}
	cli, err := open(cfg)
	if err != nil {
		return nil, err
	}
	if _, err := cli.Put(ctx, "/connected", ""); err != nil {
		return nil, errors.Join(err, cli.Close())
	}
	return cli, nil
}

// aimBalancer sends the next connection to the leader in every third run. The official client keeps its one connection
// through a load balancer, so its losses would otherwise depend on who happened to win the first election.
func (r Run) aimBalancer(ctx context.Context, c *cluster.Cluster) error {
	leader, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	all := c.Members()
	first := (slices.Index(all, leader) + int(r.Seed%members)) % members
	return c.SetTargets(slices.Concat(all[first:], all[:first])...)
}

func (r Run) play(ctx context.Context, s stage, clients [numClients]*clientv3.Client) (Counts, error) {
	// Each fault gets pauses and phases of its own, so that one unlucky seed does not count nine times.
	seed := r.Seed<<8 | uint64(slices.Index(faults, r.Fault))
	phase := time.Duration(rand.New(rand.NewPCG(seed, 0)).Int64N(int64(maxPhase)))
	clock.Sleep(ctx, warmUp-r.Workload.beforeFault+phase)
	working, stop := context.WithCancel(ctx)
	defer stop()
	var counts Counts
	var apps errgroup.Group
	for who, cli := range clients {
		a := application{cli: cli, prefix: fmt.Sprintf("/%d/", who), seed: seed, working: working, calls: new(atomic.Int64)}
		apps.Go(func() (err error) {
			counts[who].Lost, err = r.Workload.run(ctx, a)
			counts[who].Total = int(a.calls.Load())
			return err
		})
	}
	clock.Sleep(ctx, r.Workload.beforeFault)
	faultErr := s.hitLeader(ctx, r.Fault)
	clock.Sleep(ctx, r.Workload.afterHeal)
	stop()
	appErr := apps.Wait()
	return counts, errors.Join(faultErr, appErr, ctx.Err())
}
