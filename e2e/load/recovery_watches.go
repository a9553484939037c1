package load

import (
	"context"
	"iter"
	"sync"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/internal/recovery"
)

// watchList has the watches of the workload, which stay open for the recovery check.
type watchList struct {
	mu  sync.Mutex
	all []trackedWatch
}

// trackedWatch passes the recovery check when it delivers [recovery.Value], or when its worker calls pass at its end.
type trackedWatch struct {
	worker string
	passed <-chan struct{}
	pass   func()
}

func (l *watchList) track(worker string) trackedWatch {
	passed := make(chan struct{})
	w := trackedWatch{worker: worker, passed: passed, pass: sync.OnceFunc(func() { close(passed) })}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, w)
	return w
}

func (l *watchList) checks() (checks []check) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range l.all {
		checks = append(checks, check{worker: w.worker, name: recovery.Watch, pending: "it neither delivers nor ends", try: w.await})
	}
	return checks
}

func (w trackedWatch) await(ctx context.Context) error {
	select {
	case <-w.passed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (w trackedWatch) observe(ev *mvccpb.Event) {
	if string(ev.Kv.Value) == recovery.Value {
		w.pass()
	}
}

// during yields the responses that arrive during the workload, and observes the later ones until the watch ends.
func (w trackedWatch) during(workload context.Context, responses clientv3.WatchChan) iter.Seq[clientv3.WatchResponse] {
	return func(yield func(clientv3.WatchResponse) bool) {
		for resp := range responses {
			if workload.Err() == nil && !yield(resp) {
				return
			}
			for _, ev := range resp.Events {
				w.observe(ev)
			}
		}
	}
}
