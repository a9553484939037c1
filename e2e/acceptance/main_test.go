//go:build acceptance

package acceptance

import (
	"context"
	"errors"
	"flag"
	"maps"
	"os"
	"os/exec"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// setupTimeout bounds steps that are not under test. It is generous because tests share the machine.
const setupTimeout = time.Minute

// roles are what child processes can run besides etcd and quorumshim. Test files add to it in init.
var roles = maps.Clone(load.Role)

func TestMain(m *testing.M) {
	cluster.Main(roles)
	cluster.UseDNS()
	os.Exit(m.Run())
}

// start starts a cluster with standard ports that ends with the test. Outside a simulation, the default
// network is relays.
func start(t testing.TB, cfg cluster.Config) *cluster.Cluster {
	t.Helper()
	if bubble != nil || cfg.Network == nil {
		cfg.Network = newNetwork(t)
	}
	if cfg.Dir == "" {
		cfg.Dir = t.TempDir()
	}
	cfg.StandardPorts = true
	ctx, cancel := context.WithTimeout(t.Context(), setupTimeout)
	defer cancel()
	c, err := cluster.Start(ctx, cfg)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err)
	}
	must(t, err)
	t.Cleanup(func() { must(t, c.Close()) })
	return c
}

// newNetwork returns the network for one more cluster: a site of the simulation, or else relays.
func newNetwork(t testing.TB) cluster.Network {
	if bubble != nil {
		return bubble.add()
	}
	relays := cluster.NewRelays()
	t.Cleanup(func() { must(t, relays.Close()) })
	return relays
}

// hostsNetwork returns a network of namespaces, or skips the test where none can be created.
// Client faults on it affect only processes started at [cluster.ClientHost], not the test itself.
func hostsNetwork(t testing.TB) cluster.Network {
	t.Helper()
	n, err := cluster.NewHosts()
	if errors.Is(err, os.ErrPermission) || errors.Is(err, exec.ErrNotFound) || errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err)
	}
	must(t, err)
	t.Cleanup(func() { must(t, n.Close()) })
	return n
}

func leaderOf(t testing.TB, c *cluster.Cluster) *cluster.Member {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), setupTimeout)
	defer cancel()
	leader, err := c.Leader(ctx)
	must(t, err)
	return leader
}

func followersOf(t testing.TB, c *cluster.Cluster) []*cluster.Member {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), setupTimeout)
	defer cancel()
	followers, err := c.Followers(ctx)
	must(t, err)
	return followers
}

// newClient returns our client, which is closed with the test.
func newClient(t testing.TB, cfg clientv3.Config, opts ...client.Option) *clientv3.Client {
	t.Helper()
	cli, err := client.New(cfg, opts...)
	must(t, err)
	t.Cleanup(func() { cli.Close() })
	return cli
}

// newOfficialClient returns the official client, which is closed with the test.
func newOfficialClient(t testing.TB, cfg clientv3.Config) *clientv3.Client {
	t.Helper()
	cli, err := clientv3.New(cfg)
	must(t, err)
	t.Cleanup(func() { cli.Close() })
	return cli
}

var useOfficial = flag.Bool("official", false, "run the tests that call newComparedClient with the official client")

// newComparedClient returns our client or, with -official, the one that it must be no worse than.
func newComparedClient(t testing.TB, cfg clientv3.Config) *clientv3.Client {
	t.Helper()
	if *useOfficial {
		return newOfficialClient(t, cfg)
	}
	return newClient(t, cfg)
}

func harnessContext(t *testing.T, timeout time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	return ctx
}

// avoidsWaiting reports whether -short applies to what only takes time, which costs nothing in a simulation.
func avoidsWaiting() bool { return testing.Short() && os.Getenv(simulatedTestVariable) == "" }

func skipIfShort(t *testing.T) {
	if avoidsWaiting() {
		t.Skip("takes too long for -short")
	}
}

// eventually polls the condition, and ends the test if it does not hold within the timeout.
func eventually(t testing.TB, timeout time.Duration, what string, condition func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	for !condition() {
		if !clock.Sleep(ctx, 20*time.Millisecond) {
			t.Fatalf("not within %v: %s", timeout, what)
		}
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
