//go:build unix

package robustness

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

const (
	clientsPerLoop    = 6
	requestsPerSecond = 200

	// compactionPeriod is longer than a failover, so most moved watches resume and some are compacted.
	compactionPeriod = time.Second
)

// startTraffic runs etcd's key-value, watch and compaction loops. Calling stop waits for their end.
// traffic.SimulateTraffic does not fit, because it makes its own clients, most with a single endpoint.
func startTraffic(ctx context.Context, t *testing.T, clients *clients, load traffic.Traffic) (stop func()) {
	// The validators need a history that starts with a read of the empty store.
	_, err := clients.add().Get(ctx, "first")
	require.NoError(t, err)

	finish := make(chan struct{})
	calls := traffic.RunTrafficLoopParam{
		QPSLimiter:     rate.NewLimiter(requestsPerSecond, clientsPerLoop),
		IDs:            clients.set.IdentityProvider(),
		LeaseIDStorage: identity.NewLeaseIDStorage(),
		KeyStore:       traffic.NewKeyStore(10, "key"),
		Storage:        traffic.NewKubernetesStorage(),
		Finish:         finish,

		NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(traffic.KeyValueMedium.MaxNonUniqueRequestConcurrency),
	}
	watches := traffic.RunWatchLoopParam{
		Config:     traffic.WatchDefault,
		QPSLimiter: calls.QPSLimiter,
		KeyStore:   calls.KeyStore,
		Storage:    calls.Storage,
		Finish:     finish,
		Logger:     zap.NewNop(),
	}
	compactions := traffic.RunCompactLoopParam{Period: compactionPeriod, Finish: finish}

	var loops sync.WaitGroup
	for range clientsPerLoop {
		caller, watcher := clients.add(), clients.add()
		loops.Go(func() { load.RunKeyValueLoop(ctx, caller, calls) })
		loops.Go(func() { load.RunWatchLoop(ctx, watcher, watches) })
	}
	compactor := clients.add()
	loops.Go(func() { load.RunCompactLoop(ctx, compactor, compactions) })
	return sync.OnceFunc(func() {
		close(finish)
		loops.Wait()
	})
}
