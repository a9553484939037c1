package leaderloss

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

const (
	callTimeout = 10 * time.Second

	writers        = 17
	meanWritePause = 250 * time.Millisecond

	// These make 20 Unlocks a second.
	lockers  = 20
	meanHold = time.Second
	// sessionTTL is in seconds, and outlasts the run so that no lock is freed by its lease.
	sessionTTL = 600
	// lateWriteWait is the time that an Unlock has to take effect after it has failed and the fault is over.
	lateWriteWait = 3 * time.Second
)

// Workload is what each client does, and what counts as a loss.
type Workload struct {
	name    string
	latency time.Duration // It is added to each direction of each link.
	run     func(context.Context, application) (losses int, err error)

	// Calls begin from so long before the fault, which is at most the warm-up, until so long after the heal.
	beforeFault, afterHeal time.Duration
}

// The workloads.
var (
	PausingWriters = Workload{name: "Failed writes", run: putAfter(meanWritePause), beforeFault: warmUp, afterHeal: 2 * time.Second}
	Lockers        = Workload{name: "Locks left held", run: lockAndUnlock, beforeFault: warmUp, afterHeal: 2 * time.Second}
	// In virtual time, only the latency limits the rate of BusyWriters, and so the cost of a run. It keeps a quorum
	// check below 20 ms, as within one region. They also start late and stop with the heal, to save CPU time.
	BusyWriters = Workload{name: "Failed writes without a pause", latency: 4 * time.Millisecond, run: putAfter(0), beforeFault: 200 * time.Millisecond}
)

// application is one client with its workers.
type application struct {
	cli     *clientv3.Client
	prefix  string
	seed    uint64          // All applications of a run have the same.
	working context.Context // No call begins after it has ended, but those in flight go on.
	calls   *atomic.Int64   // It counts the calls that could be lost.
}

// worker has one call in flight at most.
type worker struct {
	key     string
	random  *rand.Rand
	working context.Context
}

// pause waits for a uniformly distributed time, and reports whether the worker is to go on.
func (w worker) pause(mean time.Duration) bool {
	clock.Sleep(w.working, time.Duration(2*w.random.Float64()*float64(mean)))
	return w.working.Err() == nil
}

// failedKeys runs n workers, and returns the key of each call that they report as failed.
func (a application) failedKeys(n int, work func(worker) (failed []string)) []string {
	failed := make([][]string, n)
	var workers sync.WaitGroup
	for i := range n {
		w := worker{key: fmt.Sprint(a.prefix, i), random: rand.New(rand.NewPCG(a.seed, uint64(i+1))), working: a.working}
		workers.Go(func() { failed[i] = work(w) })
	}
	workers.Wait()
	return slices.Concat(failed...)
}

func withDeadline(ctx context.Context, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return call(ctx)
}

// putAfter counts the failed Puts of writers that pause before each.
func putAfter(meanPause time.Duration) func(context.Context, application) (int, error) {
	return func(ctx context.Context, a application) (int, error) {
		return len(a.failedKeys(writers, func(w worker) (failed []string) {
			put := func(ctx context.Context) error {
				_, err := a.cli.Put(ctx, w.key, "value")
				return err
			}
			for w.pause(meanPause) {
				a.calls.Add(1)
				if withDeadline(ctx, put) != nil {
					failed = append(failed, w.key)
				}
			}
			return failed
		})), nil
	}
}

// lockAndUnlock counts the Unlocks that failed and whose key still exists after the heal.
func lockAndUnlock(ctx context.Context, a application) (held int, err error) {
	session, err := concurrency.NewSession(a.cli, concurrency.WithTTL(sessionTTL))
	if err != nil {
		return 0, fmt.Errorf("create a session: %w", err)
	}
	defer session.Orphan()
	failed := a.failedKeys(lockers, func(w worker) (failed []string) {
		// Each turn takes another lock, because a later Unlock of the same one would hide the loss.
		for turn := 0; w.working.Err() == nil; turn++ {
			mutex := concurrency.NewMutex(session, fmt.Sprint(w.key, "/", turn))
			err := withDeadline(ctx, mutex.Lock)
			key := mutex.Key()
			if !w.pause(meanHold) || err != nil {
				continue
			}
			a.calls.Add(1)
			if withDeadline(ctx, mutex.Unlock) != nil {
				failed = append(failed, key)
			}
		}
		return failed
	})
	clock.Sleep(ctx, lateWriteWait)
	for _, key := range failed {
		found, err := a.cli.Get(ctx, key, clientv3.WithCountOnly())
		if err != nil {
			return 0, fmt.Errorf("look for the lock %s: %w", key, err)
		}
		held += int(found.Count)
	}
	return held, nil
}
