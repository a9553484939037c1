//go:build acceptance

package partitiontest_test

import (
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/partitiontest"
)

// If you copy this file, delete its build constraint, or go test will ignore it.
func TestIsolatedPrimaryStepsDown(t *testing.T) {
	t.Parallel()
	c := partitiontest.NewCluster(t)
	host := c.NewHost()
	first := startInstance(t, host.Config())
	waitUntil(t, "the first instance is primary", first.Load)
	second := startInstance(t, c.Config())

	host.Isolate()

	waitUntil(t, "the second instance takes over", second.Load)
	waitUntil(t, "the isolated primary steps down", func() bool { return !first.Load() })
}

// startInstance stands for your application. The result is true while the instance acts as the primary.
func startInstance(t *testing.T, cfg clientv3.Config) *atomic.Bool {
	cli, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cli.Close() })
	session, err := concurrency.NewSession(cli, concurrency.WithTTL(3))
	if err != nil {
		t.Fatal(err)
	}
	var primary atomic.Bool
	go func() {
		if concurrency.NewElection(session, "/primary").Campaign(t.Context(), "") == nil {
			primary.Store(true)
			<-session.Done()
			primary.Store(false) // Without this line, the test fails.
		}
	}()
	return &primary
}

func waitUntil(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(10 * time.Second); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}
