package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

const (
	lockWaiters = 1000
	// waiterBatch is how many waiters arrive together. All at once can overload a small machine and cause an election.
	waiterBatch = 50
	// lockWait is the time in which all waiters are queued and nothing happens.
	lockWait = 10 * time.Second
	// queueTimeout ends a measurement in which a waiter never gets the lock.
	queueTimeout = 5 * time.Minute

	// The members count as idle once they have together used at most idleCPU in an idleWindow.
	idleWindow = 200 * time.Millisecond
	idleCPU    = 30 * time.Millisecond
	// maxSettling bounds the wait for that, because a client that polls would never let them become idle.
	maxSettling = 10 * time.Second
)

// waitingLockers begins with the official client, to which the ratios refer.
var waitingLockers = []contender{officialLocker, libraryLocker, gatewayLocker}

// waiterCost is what one queue has cost all members together.
type waiterCost struct {
	queueing, waiting, handover time.Duration // CPU time
	memory                      float64       // the growth in bytes, from before the queue to the end of the wait
}

func printWaiterCosts(ctx context.Context, c Config) error {
	if runtime.GOOS != "linux" {
		fmt.Fprintln(c.Out, "The cost of waiters is left out, because it needs Linux.")
		return nil
	}
	runs, err := measureWaiters(ctx, c)
	if err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "What %d waiters for one lock cost three members together, including their idle load: medians of %d runs, and for ratios also (lowest-highest).\n\n", lockWaiters, c.Runs)
	columns := []string{"Cost", waitingLockers[0].name}
	for _, who := range waitingLockers[1:] {
		columns = append(columns, who.name, "Ratio")
	}
	printHeader(c.Out, 1, columns...)
	for _, row := range []struct {
		name, format string
		figure       func(waiterCost) float64
	}{
		{"CPU in all", "%.2f s", func(w waiterCost) float64 { return (w.queueing + w.waiting + w.handover).Seconds() }},
		{"CPU while they queue", "%.2f s", func(w waiterCost) float64 { return w.queueing.Seconds() }},
		{fmt.Sprintf("CPU while all wait for %.0f s", lockWait.Seconds()), "%.2f s", func(w waiterCost) float64 { return w.waiting.Seconds() }},
		{"CPU while each locks and unlocks", "%.2f s", func(w waiterCost) float64 { return w.handover.Seconds() }},
		{"Growth of memory while all wait", "%.0f MB", func(w waiterCost) float64 { return w.memory / 1e6 }},
	} {
		cells := []string{row.name}
		for i := range waitingLockers {
			cells = append(cells, fmt.Sprintf(row.format, median(runs, func(run []waiterCost) float64 { return row.figure(run[i]) })))
			if i > 0 {
				cells = append(cells, ratioToOfficial(runs, i, row.figure))
			}
		}
		printRow(c.Out, cells...)
	}
	return nil
}

// measureWaiters returns each contender's cost in each run, and begins each run with another contender. To save time,
// several queues exist at once: while one waits, the others take turns at filling and handing over.
func measureWaiters(ctx context.Context, c Config) ([][]waiterCost, error) {
	var busy sync.Mutex
	queues, ctx := errgroup.WithContext(ctx)
	queues.SetLimit(len(waitingLockers))
	runs := make([][]waiterCost, c.Runs)
	for run := range runs {
		runs[run] = make([]waiterCost, len(waitingLockers))
		for turn := range waitingLockers {
			i := (run + turn) % len(waitingLockers)
			queues.Go(func() (err error) {
				if runs[run][i], err = measureQueue(ctx, c.Dir, waitingLockers[i], &busy); err != nil {
					return fmt.Errorf("waiters of %s: %w", waitingLockers[i].name, err)
				}
				return nil
			})
		}
	}
	return runs, queues.Wait()
}

// measureQueue starts a new cluster, because members would reuse the memory of an earlier queue. It holds busy during
// the phases that load the machine.
func measureQueue(ctx context.Context, parent string, who contender, busy *sync.Mutex) (waiterCost, error) {
	if err := ctx.Err(); err != nil {
		return waiterCost{}, err
	}
	dir, err := os.MkdirTemp(parent, "queue-")
	if err != nil {
		return waiterCost{}, err
	}
	defer os.RemoveAll(dir)
	var q lockQueue
	defer q.close()
	ctx, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	inTurn := func(phase func(context.Context) error) error {
		busy.Lock()
		defer busy.Unlock()
		return phase(ctx)
	}
	if err := q.open(ctx, dir, who); err != nil {
		return waiterCost{}, err
	}
	if err := inTurn(q.fill); err != nil {
		return waiterCost{}, err
	}
	if err := q.wait(ctx); err != nil {
		return waiterCost{}, err
	}
	err = inTurn(q.handOver)
	return q.cost, err
}

// lockQueue is a cluster on which the waiters of one contender queue behind a holder. They share one client.
type lockQueue struct {
	bed        *testbed
	disconnect func()

	holder  locker
	heldKey []byte
	waiters []locker

	calls    *errgroup.Group // has a goroutine for each waiter
	released atomic.Bool     // whether the holder has begun to unlock

	memoryBefore float64 // in bytes
	cost         waiterCost
}

// open does what is not counted: it starts the cluster, grants the leases and lets the holder lock.
func (q *lockQueue) open(ctx context.Context, dir string, who contender) (err error) {
	if q.bed, err = startTestbed(ctx, dir, cluster.Config{}); err != nil {
		return err
	}
	var cli *clientv3.Client
	if cli, q.disconnect, err = who.connect(ctx, q.bed); err != nil {
		return err
	}
	q.waiters = make([]locker, lockWaiters)
	var granting errgroup.Group
	granting.SetLimit(50)
	for i := range q.waiters {
		granting.Go(func() (err error) {
			q.waiters[i], err = newLocker(ctx, cli)
			return err
		})
	}
	if err := granting.Wait(); err != nil {
		return err
	}
	if q.holder, err = newLocker(ctx, cli); err != nil {
		return err
	}
	q.heldKey, err = q.holder.lock(ctx)
	return err
}

// close releases whatever open and fill have started. The context of fill must have ended.
func (q *lockQueue) close() {
	if q.disconnect != nil {
		q.disconnect()
	}
	if q.calls != nil {
		q.calls.Wait()
	}
	if q.bed != nil {
		q.bed.close()
	}
}

// fill starts the Lock calls, and returns when all are queued and the members are idle again.
func (q *lockQueue) fill(ctx context.Context) (err error) {
	if q.memoryBefore, err = q.bed.membersMemory(); err != nil {
		return err
	}
	before := q.bed.membersCPU()
	q.calls, ctx = errgroup.WithContext(ctx)
	keys := 1 // The holder has the first.
	for batch := range slices.Chunk(q.waiters, waiterBatch) {
		for _, waiter := range batch {
			q.calls.Go(func() error { return q.lockAndUnlock(ctx, waiter) })
		}
		keys += len(batch)
		if err := q.awaitKeys(ctx, keys); err != nil {
			return cmp.Or(context.Cause(ctx), err) // If a waiter has failed, its error is the cause.
		}
	}
	// A waiter that has its key still has to find its predecessor and watch it.
	q.bed.settle(ctx)
	q.cost.queueing = q.bed.membersCPU() - before
	return context.Cause(ctx)
}

func (q *lockQueue) lockAndUnlock(ctx context.Context, waiter locker) error {
	key, err := waiter.lock(ctx)
	if err != nil {
		return err
	}
	if !q.released.Load() {
		return errors.New("a waiter got the lock while it was held")
	}
	return waiter.unlock(ctx, key)
}

// awaitKeys waits until the lock has that many keys. Its reads cost the members little beside the waiters' own.
func (q *lockQueue) awaitKeys(ctx context.Context, want int) error {
	for clock.Sleep(ctx, 25*time.Millisecond) {
		resp, err := q.bed.Members()[0].Client().Get(ctx, lockName+"/", clientv3.WithPrefix(), clientv3.WithCountOnly())
		if err != nil {
			return fmt.Errorf("count the waiters: %w", err)
		}
		if resp.Count >= int64(want) {
			return nil
		}
	}
	return ctx.Err()
}

// wait measures the phase in which all waiters are queued and nothing happens.
func (q *lockQueue) wait(ctx context.Context) error {
	before := q.bed.membersCPU()
	if !clock.Sleep(ctx, lockWait) {
		return ctx.Err()
	}
	q.cost.waiting = q.bed.membersCPU() - before
	memory, err := q.bed.membersMemory()
	q.cost.memory = memory - q.memoryBefore
	return err
}

// handOver unlocks, and returns when every waiter has had the lock and the members are idle again.
func (q *lockQueue) handOver(ctx context.Context) error {
	before := q.bed.membersCPU()
	q.released.Store(true)
	if err := q.holder.unlock(ctx, q.heldKey); err != nil {
		return err
	}
	if err := q.calls.Wait(); err != nil {
		return err
	}
	q.bed.settle(ctx)
	q.cost.handover = q.bed.membersCPU() - before
	return ctx.Err()
}

// settle waits until the members are idle, for at most maxSettling.
func (b *testbed) settle(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxSettling)
	defer cancel()
	for {
		before := b.membersCPU()
		if !clock.Sleep(ctx, idleWindow) || b.membersCPU()-before <= idleCPU {
			return
		}
	}
}

func (b *testbed) membersCPU() (total time.Duration) {
	for _, m := range b.Members() {
		total += m.Etcd().CPU()
	}
	return total
}

// membersMemory returns the members' resident memory in bytes, without their program and database files.
func (b *testbed) membersMemory() (total float64, err error) {
	for _, m := range b.Members() {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", m.Etcd().Pid()))
		if err != nil {
			return 0, fmt.Errorf("memory of %s: %w", m.Name, err)
		}
		var kibibytes float64
		_, rest, _ := strings.Cut(string(status), "RssAnon:")
		if _, err := fmt.Sscan(rest, &kibibytes); err != nil {
			return 0, fmt.Errorf("memory of %s: %w", m.Name, err)
		}
		total += kibibytes * 1024
	}
	return total, nil
}
