package scenario

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

const (
	beatInterval = 100 * time.Millisecond

	// Periodic compaction keeps retainedCompactions intervals of history. That is longer than the
	// usual fault, because no client can resume a busy watch whose events are gone.
	compactionInterval  = time.Second
	retainedCompactions = 10

	// progressAge is how long a watch must have been open before our client certainly knows that it
	// has progressed. Until then only a watch of one existing key can survive a compaction.
	progressAge = 6 * time.Second
)

// observer uses the cluster from outside the network, where no fault affects it. It writes the beats
// that show when the cluster was available, compacts, and records the store's history.
type observer struct {
	client      *clientv3.Client
	writing     context.Context // ended by stopWriters
	stopWriters context.CancelFunc
	writers     sync.WaitGroup
	recording   sync.WaitGroup
	interval    time.Duration // between two writes through one member

	// While the applications rest, it writes seldom, or not at all if it is quiet, unless it is attentive.
	pace      *habit.Pace
	quiet     bool
	attentive atomic.Bool

	mu         sync.Mutex
	beats      []time.Time
	latestTerm uint64
	history    []load.Change
	historyErr error
}

func startObserver(ctx context.Context, c *cluster.Cluster, pace *habit.Pace, plan *draw.Plan) (*observer, error) {
	client, err := clientv3.New(c.AdminConfig())
	if err != nil {
		return nil, err
	}
	if _, err := client.Put(ctx, load.QuietKey, "start"); err != nil {
		client.Close()
		return nil, err
	}
	o := &observer{client: client, pace: pace, interval: beatInterval}
	members := c.Members()
	var stagger time.Duration
	if plan != nil {
		o.quiet = plan.Quiet
		if plan.Habits.Sparse && len(members) > 1 {
			// The members take turns, so that the gaps between beats stay short without one of them.
			o.interval, stagger = 2*beatInterval, 2*beatInterval/time.Duration(len(members))
		}
	}
	o.recording.Go(o.record)
	o.writing, o.stopWriters = context.WithCancel(ctx)
	for i, m := range members {
		o.writers.Go(func() {
			clock.Sleep(o.writing, time.Duration(i)*stagger)
			o.beatThrough(o.writing, m)
		})
	}
	// The history has to catch up before its revision says anything about the present.
	if _, err := o.historyUntilNow(ctx, client); err != nil {
		o.close()
		return nil, err
	}
	return o, nil
}

// stopWriting ends beats and compaction, and returns when the beats succeeded.
func (o *observer) stopWriting() []time.Time {
	o.stopWriters()
	o.writers.Wait()
	return o.beats
}

func (o *observer) close() {
	o.stopWriting()
	o.client.Close()
	o.recording.Wait()
}

// beatThrough does not wait for one beat before it starts the next. Otherwise a write that is lost
// in an election would make the outage look longer than it was.
func (o *observer) beatThrough(ctx context.Context, m *cluster.Member) {
	for n := 0; ctx.Err() == nil; n++ {
		if m.Client().Username != "" {
			// A restart invalidates the token. This read renews it once, where concurrent beats would
			// each log in. If it fails, so does the beat.
			_, _ = m.Client().Get(ctx, load.BeatEnd, clientv3.WithSerializable())
		}
		o.writers.Go(func() { o.beat(ctx, m, n) })
		o.pause(ctx)
	}
}

// beat writes two keys at once, so that watches show whether they deliver a transaction whole, and a
// value that needs a large packet.
func (o *observer) beat(ctx context.Context, m *cluster.Member, n int) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	key, value := load.BeatPrefix+m.Name, fmt.Sprint(m.Name, ".", n)
	resp, err := m.Client().Txn(ctx).Then(
		clientv3.OpPut(key+"/a", value+"a"),
		clientv3.OpPut(key+"/b", value+"b"),
		clientv3.OpPut("/large", strings.Repeat("large", 300)),
	).Commit()
	if err != nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.beats = append(o.beats, time.Now())
	o.latestTerm = max(o.latestTerm, resp.Header.RaftTerm)
}

// keepBusy starts to change [load.BusyKey] through the member, with values that are padded to the size.
func (o *observer) keepBusy(m *cluster.Member, size int, deletes bool) {
	o.writers.Go(func() {
		for n := 0; o.pause(o.writing); n++ {
			op := clientv3.OpPut(load.BusyKey, fmt.Sprintf("%-*d", size, n))
			if deletes && n%4 == 3 {
				op = clientv3.OpDelete(load.BusyKey)
			}
			o.writers.Go(func() {
				ctx, cancel := context.WithTimeout(o.writing, time.Second)
				defer cancel()
				_, _ = m.Client().Do(ctx, op) // It can fail during a fault. The history shows what happened.
			})
		}
	})
}

func (o *observer) term() uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.latestTerm
}

// compactPeriodically compacts only revisions that are already recorded, so the history stays complete.
func (o *observer) compactPeriodically() {
	ctx := o.writing
	var revisions []int64
	for clock.Sleep(ctx, compactionInterval) {
		if revisions = append(revisions, o.revision()); len(revisions) <= retainedCompactions {
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, compactionInterval)
		_ = o.compact(attempt, revisions[0]) // It can fail during a fault, and the next one catches up.
		cancel()
		revisions = revisions[1:]
	}
}

func (o *observer) compact(ctx context.Context, revision int64) error {
	_, err := o.client.Compact(ctx, revision)
	if errors.Is(err, rpctypes.ErrCompacted) {
		return nil
	}
	return err
}

// record follows the store until the client is closed. It reopens the watch, because a member can
// refuse a token that another member has only just issued.
func (o *observer) record() {
	for ctx := o.client.Ctx(); ctx.Err() == nil; clock.Sleep(ctx, beatInterval) {
		o.recordWatch(o.client.Watch(ctx, "/", clientv3.WithPrefix(), clientv3.WithRev(o.revision()+1)))
	}
}

func (o *observer) recordWatch(changes clientv3.WatchChan) {
	for resp := range changes {
		o.mu.Lock()
		for _, ev := range resp.Events {
			o.history = append(o.history, load.Change{
				Rev: ev.Kv.ModRevision, Key: string(ev.Kv.Key), Value: string(bytes.TrimRight(ev.Kv.Value, " ")),
				Delete: ev.Type == clientv3.EventTypeDelete,
			})
		}
		o.historyErr = resp.Err()
		o.mu.Unlock()
	}
}

// recorded returns the history so far, its latest revision, and the watch's latest error.
func (o *observer) recorded() (history []load.Change, revision int64, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if n := len(o.history); n > 0 {
		revision = o.history[n-1].Rev
	}
	return slices.Clip(o.history), revision, o.historyErr
}

func (o *observer) revision() int64 {
	_, revision, _ := o.recorded()
	return revision
}

// historyUntilNow writes a marker through the client and returns the history once it contains that.
func (o *observer) historyUntilNow(ctx context.Context, client *clientv3.Client) ([]load.Change, error) {
	marker, err := client.Put(ctx, "/marker", "")
	if err != nil {
		return nil, err
	}
	for {
		history, revision, err := o.recorded()
		if revision >= marker.Header.Revision {
			return history, nil
		}
		if !clock.Sleep(ctx, 5*time.Millisecond) {
			return nil, fmt.Errorf("read the store's history: %w", errors.Join(err, ctx.Err()))
		}
	}
}
