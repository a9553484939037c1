//go:build acceptance

package acceptance

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// A caller that waits for each answer slows down with its member, and so hides an overload or a stall. These helpers
// start calls at a fixed rate instead.

const fixedRateDeadline = 5 * time.Second

// callResult is the result of one call. Its start counts from that of the first call.
type callResult struct {
	start, latency time.Duration
	err            error
}

type callResults []callResult

// callAtRate starts the operations in turn for the given time, and returns when all calls have ended.
func callAtRate(cli *clientv3.Client, perSecond int, length time.Duration, ops ...clientv3.Op) callResults {
	return callEvery(cli, time.Second/time.Duration(perSecond), length, ops...)
}

// callEvery is [callAtRate] with the time between two starts.
func callEvery(cli *clientv3.Client, interval, length time.Duration, ops ...clientv3.Op) callResults {
	results := make(callResults, length/interval)
	first := time.Now()
	var calling sync.WaitGroup
	for i := range results {
		time.Sleep(time.Until(first.Add(time.Duration(i) * interval)))
		calling.Go(func() {
			began := time.Now()
			err := within(cli.Ctx(), fixedRateDeadline, func(ctx context.Context) error { return errorOf(cli.Do(ctx, ops[i%len(ops)])) })
			results[i] = callResult{began.Sub(first), time.Since(began), err}
		})
	}
	calling.Wait()
	return results
}

// startAtRate runs [callAtRate] in the background, and returns a function that waits for its results. Call that once.
func startAtRate(cli *clientv3.Client, perSecond int, length time.Duration, ops ...clientv3.Op) func() callResults {
	results := make(chan callResults, 1)
	go func() { results <- callAtRate(cli, perSecond, length, ops...) }()
	return func() callResults { return <-results }
}

func resultsOfAll(started []func() callResults) (all callResults) {
	for _, wait := range started {
		all = append(all, wait()...)
	}
	slices.SortFunc(all, func(a, b callResult) int { return cmp.Compare(a.start, b.start) })
	return all
}

func (r callResults) startedFrom(start time.Duration) callResults {
	return slices.DeleteFunc(slices.Clone(r), func(call callResult) bool { return call.start < start })
}

func (r callResults) failed() callResults {
	return slices.DeleteFunc(slices.Clone(r), func(call callResult) bool { return call.err == nil })
}

func (r callResults) sortedLatencies() (latencies []time.Duration) {
	for _, call := range r {
		latencies = append(latencies, call.latency)
	}
	slices.Sort(latencies)
	return latencies
}

func (r callResults) median() time.Duration  { return r.sortedLatencies()[len(r)/2] }
func (r callResults) slowest() time.Duration { return r.sortedLatencies()[len(r)-1] }

func (r callResults) String() string {
	const precision = 100 * time.Microsecond
	failed := r.failed()
	text := fmt.Sprintf("%d of %d failed, median %v, slowest %v", len(failed), len(r), r.median().Round(precision), r.slowest().Round(precision))
	if len(failed) == 0 {
		return text
	}
	return fmt.Sprintf("%s; the failed calls started from %v to %v: %v", text, failed[0].start, failed[len(failed)-1].start, failed[0].err)
}

func (r callResults) expectSuccessWithin(t *testing.T, limit time.Duration, what string) {
	t.Helper()
	t.Logf("%s: %v", what, r)
	if len(r.failed()) > 0 || r.slowest() > limit {
		t.Errorf("%s: want each to succeed within %v", what, limit)
	}
}

// readsOfOneKey returns the two forms of a linearizable read of one key.
func readsOfOneKey(key string) map[string]clientv3.Op {
	return map[string]clientv3.Op{"Get": clientv3.OpGet(key), "Txn": txnThatReads(key)}
}

func txnThatReads(key string) clientv3.Op {
	return clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpGet(key)}, nil)
}

func putOfSize(key string, size int) clientv3.Op {
	return clientv3.OpPut(key, strings.Repeat("x", size))
}

// storeValue bypasses all faults.
func storeValue(t *testing.T, c *cluster.Cluster, key string, size int) {
	t.Helper()
	must(t, errorOf(leaderOf(t, c).Client().Do(harnessContext(t, setupTimeout), putOfSize(key, size))))
}

// simulateEachDeployment runs a test for the library and the gateway, with and without shims. Each call of connect
// returns another client. Those of the library share no checks, and those of the gateway share one gateway.
func simulateEachDeployment(t *testing.T, cfg cluster.Config, test func(t *testing.T, c *cluster.Cluster, connect func() *clientv3.Client)) {
	t.Parallel()
	for name, shims := range map[string]int{"no shims": 0, "shims": 3} {
		t.Run(name, func(t *testing.T) {
			simulateWithEachEntry(t, func(t *testing.T, via entry) {
				cfg := cfg
				cfg.Shims = shims
				c := start(t, cfg)
				test(t, c, via.separateClients(t, c))
			})
		})
	}
}

func (e entry) separateClients(t *testing.T, c *cluster.Cluster) func() *clientv3.Client {
	if e == viaGateway {
		g := grpcGatewayStart(t, c)
		return func() *clientv3.Client { return newOfficialClient(t, g.plainConfig()) }
	}
	return func() *clientv3.Client { return newComparedClient(t, withOwnDialer(c, dialTCP)) }
}

// warmUp lets the clients find the leader, and learn the latency of a healthy cluster.
func warmUp(t *testing.T, read clientv3.Op, clients ...*clientv3.Client) {
	t.Helper()
	var started []func() callResults
	for _, cli := range clients {
		started = append(started, startAtRate(cli, 10, time.Second, read))
	}
	if reads := resultsOfAll(started); len(reads.failed()) > 0 {
		t.Fatalf("reads of the warm-up: %v", reads)
	}
}
