package bench

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v4"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/load"
)

const (
	callInterval = 100 * time.Millisecond
	callTimeout  = 5 * time.Second
	// attemptTimeout tolerates about the same stall as quorumwise does before it fails over.
	attemptTimeout = 500 * time.Millisecond
)

// workload is the application of a contender: one watch, one reader and one writer.
type workload struct {
	cli     *clientv3.Client
	retries bool // use WithRequireLeader, and retry calls with a short timeout per attempt
	cancel  context.CancelFunc
	workers sync.WaitGroup

	mu      sync.Mutex
	records []load.Record
}

// startWorkload starts a workload whose watch is on the given member.
func startWorkload(ctx context.Context, cli *clientv3.Client, retries bool, on *cluster.Member) (*workload, error) {
	w := &workload{cli: cli, retries: retries}
	ctx, w.cancel = context.WithCancel(ctx)
	if retries {
		ctx = clientv3.WithRequireLeader(ctx)
	}
	events, err := watchOn(ctx, cli, on)
	if err != nil {
		w.cancel()
		return nil, err
	}
	w.workers.Go(func() { w.watch(ctx, events) })
	w.workers.Go(func() { w.repeatCall(ctx, load.Get, clientv3.OpGet("/key")) })
	w.workers.Go(func() { w.repeatCall(ctx, load.Put, clientv3.OpPut("/key", "value")) })
	return w, nil
}

func (w *workload) stop() []load.Record {
	w.cancel()
	w.workers.Wait()
	return w.records
}

// watchOn opens watch streams until the client places one on the given member.
func watchOn(ctx context.Context, cli *clientv3.Client, m *cluster.Member) (clientv3.WatchChan, error) {
	for clock.Sleep(ctx, 10*time.Millisecond) {
		watcher := clientv3.NewWatcher(cli)
		events := watcher.Watch(ctx, beatKey, clientv3.WithCreatedNotify())
		if created := <-events; created.Created && created.Header.MemberId == m.ID() {
			return events, nil
		}
		watcher.Close()
	}
	return nil, fmt.Errorf("no watch reached member %s: %w", m.Name, ctx.Err())
}

// watch records events, and resumes the watch on a new stream whenever it ends.
func (w *workload) watch(ctx context.Context, events clientv3.WatchChan) {
	var next int64
	for {
		for response := range events {
			for _, event := range response.Events {
				next = event.Kv.ModRevision + 1
				w.record(load.Record{Worker: "watch", What: load.Event})
			}
		}
		if !clock.Sleep(ctx, 10*time.Millisecond) {
			return
		}
		events = clientv3.NewWatcher(w.cli).Watch(ctx, beatKey, clientv3.WithRev(next))
	}
}

func (w *workload) repeatCall(ctx context.Context, what load.What, op clientv3.Op) {
	for clock.Sleep(ctx, callInterval) {
		r := load.Record{Worker: string(what), What: what, Begin: time.Now()}
		if err := w.call(ctx, op); err != nil {
			r.Err = err.Error()
		}
		w.record(r)
	}
}

func (w *workload) call(ctx context.Context, op clientv3.Op) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if !w.retries {
		_, err := w.cli.Do(ctx, op)
		return err
	}
	policy := backoff.NewExponentialBackOff(backoff.WithInitialInterval(10*time.Millisecond), backoff.WithMaxInterval(callInterval))
	return backoff.Retry(func() error {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		defer cancel()
		_, err := w.cli.Do(attempt, op)
		return err
	}, backoff.WithContext(policy, ctx))
}

func (w *workload) record(r load.Record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r.End = time.Now()
	w.records = append(w.records, r)
}
