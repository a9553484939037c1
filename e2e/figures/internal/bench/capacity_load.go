package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

const (
	capacityClients   = 10
	inFlightPerClient = 4
	// capacityWarmUp precedes each window, so that the clients have adapted to the load.
	capacityWarmUp   = 2 * time.Second
	closedLoopWindow = 2 * time.Second
	// openLoopWindow exceeds callTimeout, so that a growing queue ends in failed calls.
	openLoopWindow = 8 * time.Second
)

type readKind int

const (
	readKey readKind = iota
	readPrefix
	readInTxn
)

// capacityLoad says which calls the clients make. Each client has one key.
type capacityLoad struct {
	name       string
	valueBytes int
	read       readKind
	putShare   float64
	isOpenLoop bool // Calls start at a fixed rate near saturation, whether or not earlier ones have ended.
}

// capacityLoads ends with the writes, because they grow the members' heaps.
var capacityLoads = []capacityLoad{
	{name: "get-100B", valueBytes: 100},
	{name: "get-64KB", valueBytes: 64 << 10},
	{name: "txn-100B", valueBytes: 100, read: readInTxn},
	{name: "overload-key", valueBytes: 200 << 10, isOpenLoop: true},
	{name: "overload-prefix", valueBytes: 200 << 10, read: readPrefix, isOpenLoop: true},
	{name: "mixed-4KB", valueBytes: 4 << 10, putShare: 0.2},
	{name: "put-100B", valueBytes: 100, putShare: 1},
	{name: "put-64KB", valueBytes: 64 << 10, putShare: 1},
}

func (l capacityLoad) onlyWrites() bool { return l.putShare == 1 }

// loadClient is one of the clients that make a load.
type loadClient struct {
	load       capacityLoad
	kv         clientv3.KV
	key, value string
}

func (l capacityLoad) newClient(number int, kv clientv3.KV) loadClient {
	return loadClient{load: l, kv: kv, key: fmt.Sprintf("/capacity/%d/", number), value: strings.Repeat("v", l.valueBytes)}
}

func (c loadClient) nextOp() clientv3.Op {
	// A fixed pattern of Puts could fall in step with the official client's round robin.
	if rand.Float64() < c.load.putShare {
		return clientv3.OpPut(c.key, c.value)
	}
	switch c.load.read {
	case readPrefix:
		return clientv3.OpGet(c.key, clientv3.WithPrefix())
	case readInTxn:
		return clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpGet(c.key)}, nil)
	}
	return clientv3.OpGet(c.key)
}

// timedCall is the outcome of one call.
type timedCall struct {
	start    time.Duration // since the start of the warm-up
	latency  time.Duration
	servedBy uint64 // the member's ID
	err      error
}

func (c loadClient) call(ctx context.Context, began time.Time) timedCall {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	start := time.Now()
	response, err := c.kv.Do(ctx, c.nextOp())
	return timedCall{start: start.Sub(began), latency: time.Since(start), servedBy: headerOf(response).GetMemberId(), err: err}
}

func headerOf(r clientv3.OpResponse) *pb.ResponseHeader {
	switch {
	case r.Get() != nil:
		return r.Get().Header
	case r.Put() != nil:
		return r.Put().Header
	case r.Txn() != nil:
		return r.Txn().Header
	}
	return nil
}

// runClosedLoop keeps a fixed number of calls in flight.
func runClosedLoop(ctx context.Context, clients []loadClient) (calls []timedCall) {
	var mu sync.Mutex
	var callers sync.WaitGroup
	began := time.Now()
	for i := range len(clients) * inFlightPerClient {
		callers.Go(func() {
			for ctx.Err() == nil && time.Since(began) < capacityWarmUp+closedLoopWindow {
				call := clients[i%len(clients)].call(ctx, began)
				mu.Lock()
				calls = append(calls, call)
				mu.Unlock()
			}
		})
	}
	callers.Wait()
	return calls
}

// runOpenLoop starts rate calls a second in all, and waits for the last of them.
func runOpenLoop(ctx context.Context, clients []loadClient, rate float64) []timedCall {
	calls := make([]timedCall, int(rate*(capacityWarmUp+openLoopWindow).Seconds()))
	interval := time.Duration(float64(time.Second) / rate)
	var callers sync.WaitGroup
	began := time.Now()
	for i := range calls {
		if !clock.Sleep(ctx, time.Until(began.Add(time.Duration(i)*interval))) {
			break
		}
		callers.Go(func() { calls[i] = clients[i%len(clients)].call(ctx, began) })
	}
	callers.Wait()
	return calls
}

// callStats summarizes the calls of a turn.
type callStats struct {
	rate          float64       // successful calls a second that started after the warm-up
	failedShare   float64       // of all calls, so that the warm-up hides no failure
	medianLatency time.Duration // of all calls, including the failed ones
	leaderShare   float64       // of the calls that count for the rate
}

func summarizeCalls(calls []timedCall, window time.Duration, leader uint64) callStats {
	if len(calls) == 0 {
		return callStats{}
	}
	var failed, served, servedByLeader float64
	for _, call := range calls {
		switch {
		case call.err != nil:
			failed++
		case call.start >= capacityWarmUp:
			served++
			if call.servedBy == leader {
				servedByLeader++
			}
		}
	}
	return callStats{
		rate:          served / window.Seconds(),
		failedShare:   failed / float64(len(calls)),
		medianLatency: median(calls, func(c timedCall) time.Duration { return c.latency }),
		leaderShare:   servedByLeader / max(served, 1),
	}
}
