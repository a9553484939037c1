package bench

import (
	"context"
	"net"
	"os"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// shimCount is the number of members that have a shim: none or all.
type shimCount int

func (n shimCount) String() string {
	if n == 0 {
		return "without shims"
	}
	return "with shims"
}

// testbed is a cluster that clients reach directly, unless [testbed.relayClients] is called.
type testbed struct {
	*cluster.Cluster
	network   cluster.Network
	dir       string
	endpoints []string
	shims     map[string]string // by endpoint
}

// startTestbed starts a testbed on loopback.
func startTestbed(ctx context.Context, parent string, cfg cluster.Config) (*testbed, error) {
	return startTestbedOn(ctx, cluster.NewRelays(), parent, cfg)
}

// startTestbedOn takes ownership of the network, also if it fails.
func startTestbedOn(ctx context.Context, network cluster.Network, parent string, cfg cluster.Config) (*testbed, error) {
	dir, err := os.MkdirTemp(parent, "cluster-")
	if err != nil {
		network.Close()
		return nil, err
	}
	b := &testbed{network: network, dir: dir, shims: map[string]string{}}
	cfg.Network, cfg.Dir = b.network, dir
	if b.Cluster, err = cluster.Start(ctx, cfg); err != nil {
		b.network.Close()
		return nil, err
	}
	for _, m := range b.Members() {
		endpoint := m.Client().Endpoints()[0]
		b.endpoints = append(b.endpoints, endpoint)
		if b.shims[endpoint], err = b.network.Listen(m.Name, cluster.ShimPort); err != nil {
			b.close()
			return nil, err
		}
	}
	return b, nil
}

// awaitListener reports whether the address accepts a connection within a minute.
func awaitListener(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for clock.Sleep(ctx, 20*time.Millisecond) {
		if conn, err := net.Dial("tcp", address); err == nil {
			conn.Close()
			return true
		}
	}
	return false
}

func (b *testbed) close() {
	b.Cluster.Close()
	b.network.Close()
}
