package bench

import (
	"context"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/load"
)

const (
	lockName = "/figures/lock"
	// lockLeaseTTL is in seconds. It outlasts the measurement, so that no lease needs a keepalive.
	lockLeaseTTL = 3600
)

var (
	officialLocker    = contender{name: load.Official, open: openOfficial}
	libraryLocker     = contender{name: load.Ours, open: openWithoutShims}
	interceptedLocker = contender{name: load.Ours + " with an interceptor", open: openWithInterceptor}
	gatewayLocker     = contender{name: "`gateway --grpc`", open: openOfficial, proxy: startGRPCGateway}

	// uncontendedLockers begins with the official client, to which the ratios refer.
	uncontendedLockers = []contender{officialLocker, libraryLocker, interceptedLocker, gatewayLocker}
)

// lockRow is a way to call Lock and Unlock without contention.
type lockRow struct {
	name  string
	pause time.Duration // before each call
	// pairs is how often a contender locks and unlocks in one run. It is a multiple of three, so that the official
	// client's round robin uses all members alike.
	pairs int
}

func (r lockRow) String() string { return r.name }

var lockRows = []lockRow{
	{name: "back to back", pairs: 90},
	{name: fmt.Sprintf("after a pause of %d ms", loneWritePause.Milliseconds()), pause: loneWritePause, pairs: 12},
}

// waitersRow selects the table of the waiters' cost with --only.
var waitersRow = lockRow{name: "waiters"}

// Locks compares the time of an uncontended Lock and Unlock RPC, and what a long queue for one lock costs the members.
func Locks(ctx context.Context, c Config) error {
	if c.Runs < 1 {
		return fmt.Errorf("--runs %d: locks needs at least 1", c.Runs)
	}
	rows, err := selectRows(c.Only, append(slices.Clip(lockRows), waitersRow))
	if err != nil {
		return err
	}
	uncontended, withWaiters := rows, rows[len(rows)-1] == waitersRow
	if withWaiters {
		uncontended = rows[:len(rows)-1]
	}
	if len(uncontended) > 0 {
		if err := printLockTimes(ctx, c, uncontended); err != nil {
			return err
		}
	}
	if withWaiters {
		return printWaiterCosts(ctx, c)
	}
	return nil
}

// openWithInterceptor adds an interceptor that does nothing, where an application would add its tracing or metrics.
func openWithInterceptor(_ *testbed, cfg clientv3.Config) (*clientv3.Client, error) {
	passOn := func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		return invoke(ctx, method, req, reply, cc, opts...)
	}
	cfg.DialOptions = []grpc.DialOption{grpc.WithChainUnaryInterceptor(passOn)}
	return client.New(cfg)
}

// locker calls the Lock service with one lease.
type locker struct {
	stub  v3lockpb.LockClient
	lease clientv3.LeaseID
}

func newLocker(ctx context.Context, cli *clientv3.Client) (locker, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	lease, err := cli.Grant(ctx, lockLeaseTTL)
	if err != nil {
		return locker{}, fmt.Errorf("grant a lease: %w", err)
	}
	return locker{v3lockpb.NewLockClient(cli.ActiveConnection()), lease.ID}, nil
}

func (l locker) lock(ctx context.Context) (key []byte, err error) {
	resp, err := l.stub.Lock(ctx, &v3lockpb.LockRequest{Name: []byte(lockName), Lease: int64(l.lease)})
	if err != nil {
		return nil, fmt.Errorf("lock: %w", err)
	}
	return resp.Key, nil
}

func (l locker) unlock(ctx context.Context, key []byte) error {
	if _, err := l.stub.Unlock(ctx, &v3lockpb.UnlockRequest{Key: key}); err != nil {
		return fmt.Errorf("unlock: %w", err)
	}
	return nil
}

// timePair returns the time of a Lock and an Unlock, without the pause before each.
func (l locker) timePair(ctx context.Context, pause time.Duration) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	clock.Sleep(ctx, pause)
	began := time.Now()
	key, err := l.lock(ctx)
	if err != nil {
		return 0, err
	}
	locking := time.Since(began)
	clock.Sleep(ctx, pause)
	began = time.Now()
	err = l.unlock(ctx, key)
	return locking + time.Since(began), err
}

// medianPair returns the median time of a row's pairs.
func (l locker) medianPair(ctx context.Context, row lockRow) (time.Duration, error) {
	times := make([]time.Duration, row.pairs)
	for i := range times {
		var err error
		if times[i], err = l.timePair(ctx, row.pause); err != nil {
			return 0, err
		}
	}
	slices.Sort(times)
	return times[len(times)/2], nil
}

func printLockTimes(ctx context.Context, c Config, rows []lockRow) error {
	b, err := startTestbed(ctx, c.Dir, cluster.Config{})
	if err != nil {
		return err
	}
	defer b.close()
	lockers := make([]locker, len(uncontendedLockers))
	for i, who := range uncontendedLockers {
		cli, disconnect, err := who.connect(ctx, b)
		if err != nil {
			return fmt.Errorf("%s: %w", who.name, err)
		}
		defer disconnect()
		if lockers[i], err = newLocker(ctx, cli); err != nil {
			return fmt.Errorf("%s: %w", who.name, err)
		}
	}
	// The first calls pay for the connections and for finding the leader.
	if _, err := alternateLockers(ctx, lockRow{pause: loneWritePause, pairs: 3}, lockers, 1); err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "An uncontended Lock and Unlock, with fsync off: medians of %d runs, and for ratios also (lowest-highest).\n\n", c.Runs)
	printHeader(c.Out, 2, "Calls", "Client", "Lock and Unlock", "Ratio")
	for _, row := range rows {
		runs, err := alternateLockers(ctx, row, lockers, c.Runs)
		if err != nil {
			return fmt.Errorf("%s: %w", row, err)
		}
		for i, who := range uncontendedLockers {
			took := median(runs, func(run []time.Duration) time.Duration { return run[i] })
			printRow(c.Out, row.name, who.name, fmt.Sprintf("%.2f ms", 1000*took.Seconds()), ratioToOfficial(runs, i, time.Duration.Seconds))
		}
	}
	fmt.Fprintln(c.Out)
	return nil
}

// alternateLockers returns each locker's time in each run. A locker makes all calls of a run in one turn, because the
// calls of the others would be a pause for it. Each run begins with another locker.
func alternateLockers(ctx context.Context, row lockRow, lockers []locker, count int) ([][]time.Duration, error) {
	runs := make([][]time.Duration, count)
	for run := range runs {
		runs[run] = make([]time.Duration, len(lockers))
		for turn := range lockers {
			i := (run + turn) % len(lockers)
			var err error
			if runs[run][i], err = lockers[i].medianPair(ctx, row); err != nil {
				return nil, fmt.Errorf("%s: %w", uncontendedLockers[i].name, err)
			}
		}
	}
	return runs, nil
}

// ratioToOfficial compares a figure of contender i with that of the first contender, within each run.
func ratioToOfficial[T any](runs [][]T, i int, figure func(T) float64) string {
	if i == 0 {
		return "-"
	}
	var ratios []float64
	for _, run := range runs {
		ratios = append(ratios, figure(run[i])/figure(run[0]))
	}
	slices.Sort(ratios)
	return fmt.Sprintf("%.2f (%.2f-%.2f)", ratios[len(ratios)/2], ratios[0], ratios[len(ratios)-1])
}
