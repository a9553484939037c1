//go:build unix

package robustness

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// phaseRevisions is how much is written before a fault, after the failover and after the repair.
// Counting revisions instead of seconds gives a slow machine the same coverage.
const phaseRevisions = 100

func TestMain(m *testing.M) {
	cluster.Main(nil)
	// With etcd's defaults, calls and watches would end before the client retries or resumes them.
	traffic.RequestTimeout = 2 * time.Second
	traffic.WatchTimeout = 2 * time.Second
	m.Run()
}

// faults each make one member useless to clients until they are healed.
var faults = []fault.Fault{
	fault.Cut.At(fault.Follower), fault.Frozen.At(fault.Follower),
	fault.Cut.At(fault.Leader), fault.Frozen.At(fault.Leader), fault.Killed.At(fault.Leader), fault.RepliesLost.At(fault.Leader),
}

// TestRobustness gives each fault a new cluster, because the time to check linearizability grows
// exponentially with the number of failed writes in a history.
func TestRobustness(t *testing.T) {
	for i, load := range []struct {
		name    string
		traffic traffic.Traffic
	}{
		{"etcd", traffic.EtcdPutDeleteLease},
		{"kubernetes", traffic.Kubernetes},
	} {
		for j, f := range faults {
			// Each fault and each kind of traffic runs both with and without shims.
			checks, shims := "direct", 0
			if (i+j)%2 == 1 {
				checks, shims = "shims", 3
			}
			t.Run(load.name+"/"+f.String()+"/"+checks, func(t *testing.T) {
				dir := dirKeptOnFailure(t)
				c := startCluster(t, dir, shims)
				reports := recordFailover(t, c, libraryClients(t, c), load.traffic, f)
				validateHistory(t, c, dir, load.traffic, reports)
			})
			// To save time, the gateway gets each fault with one kind of traffic, and only one frozen member.
			if shims > 0 || f == fault.Frozen.At(fault.Leader) {
				continue
			}
			t.Run(load.name+"/"+f.String()+"/gateway", func(t *testing.T) {
				dir := dirKeptOnFailure(t)
				c := startCluster(t, dir, 0)
				reports := recordFailover(t, c, gatewayClients(t, c, dir), load.traffic, f)
				validateHistory(t, c, dir, load.traffic, reports)
			})
		}
	}
}

// recordFailover returns what the clients saw before, during and after a fault. It heals the fault
// only after a watch has left the faulty member and the traffic has continued without it.
func recordFailover(t *testing.T, c *cluster.Cluster, clients *clients, load traffic.Traffic, f fault.Fault) []report.ClientReport {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute+compactedStay)
	defer cancel()
	defer clients.set.Close()
	stopTraffic := startTraffic(ctx, t, clients, load)
	defer stopTraffic()
	defer cancel() // After a failure, this ends the calls that have no deadline of their own.

	newWitness(ctx, t, clients).awaitWrites("before the fault")
	target, err := f.Role.Member(ctx, c)
	require.NoError(t, err)
	w := newWitnessOn(ctx, t, clients, target)

	heal, err := f.Kind.Inject(c, target)
	require.NoError(t, err)
	injected := time.Now()
	w.await("the watch to leave "+target.Name, func() bool { return w.member != target.ID() })
	t.Logf("the watch left %s after %.2f s", target.Name, time.Since(injected).Seconds())
	w.awaitWrites("during the fault")

	require.NoError(t, heal())
	require.NoError(t, target.Ready(ctx))
	w.awaitWrites("after the repair")
	stopTraffic()

	// The validators need a history that ends with a successful write.
	last, err := clients.add().Put(ctx, "last", "write")
	require.NoError(t, err)
	w.await("the last write", func() bool { return w.revision >= last.Header.Revision })
	return clients.set.Reports()
}

func startCluster(t *testing.T, dir string, shims int) *cluster.Cluster {
	network := cluster.NewRelays()
	t.Cleanup(func() { network.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c, err := cluster.Start(ctx, cluster.Config{
		Network: network, Dir: dir, Shims: shims,
		// The default of ten minutes would leave no progress notification to validate.
		EtcdFlags: []string{"--watch-progress-notify-interval=100ms"},
	})
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func dirKeptOnFailure(t *testing.T) string {
	dir, err := os.MkdirTemp("", "robustness-")
	require.NoError(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the logs and data are in %s", dir)
			return
		}
		require.NoError(t, os.RemoveAll(dir))
	})
	return dir
}
