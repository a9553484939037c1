package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// aftermath is how long ejections are still counted once the last watch has delivered.
const aftermath = 3 * time.Second

type fleetRow struct {
	clients int
	shims   shimCount
	watch   bool

	maxCalls    float64       // a second per client
	maxDelivery time.Duration // of the last watch, after the partition
}

func (r fleetRow) String() string {
	if !r.watch {
		return fmt.Sprintf("%d, %v, no watch", r.clients, r.shims)
	}
	return fmt.Sprintf("%d, %v", r.clients, r.shims)
}

// The calls of the rows with shims include the shims' own. Their sizes ascend, to show where a machine saturates.
var fleetRows = []fleetRow{
	{clients: 100, maxCalls: 0.5},
	{100, 0, true, 3, time.Second},
	{300, 0, true, 3, 1500 * time.Millisecond},
	{300, 3, true, 0.5, 700 * time.Millisecond},
	{500, 3, true, 0.5, 1500 * time.Millisecond},
	{700, 3, true, 0.5, 1500 * time.Millisecond},
	{1000, 3, true, 0.5, 1500 * time.Millisecond},
}

// fleetRun holds the results of one run.
type fleetRun struct {
	startUp        time.Duration
	steady         effort
	stranded       float64 // watches on the partitioned follower
	delivery       time.Duration
	wrongEjections int        // of healthy members, since the start
	failoverUse    machineUse // from the partition until the last watch has delivered
}

// peakUse is the use of the machine in the busier of the run's two measurements.
func (run fleetRun) peakUse() machineUse { return max(run.steady.machine, run.failoverUse) }

// Fleet measures what many clients cost at rest, and how long it takes until all of their watches have left
// a partitioned follower. It returns an error if a median exceeds its limit, or a healthy member is ejected,
// unless the machine was saturated.
func Fleet(ctx context.Context, c Config) error {
	rows, err := selectRows(c.Only, fleetRows)
	if err != nil || c.Runs == 0 {
		return err
	}
	fmt.Fprintf(c.Out, "Medians of %d runs; the ejections are their sum.\n", c.Runs)
	explainSaturation(c.Out)
	printHeader(c.Out, 1, "Clients", "All started after", "Calls a second per client", "CPU of members", "of shims", "of clients",
		"Machine at rest", "in the failover", "Watches on the follower", "The last delivers after", "Healthy members ejected")
	var violations []error
	largest := 0
	for _, row := range rows {
		runs, err := repeat(ctx, c, func(ctx context.Context, dir string) (fleetRun, error) { return row.run(ctx, dir, c.startEvery()) })
		if err != nil {
			return fmt.Errorf("%s: %w", row, err)
		}
		violations = append(violations, row.print(c.Out, runs))
		if use := median(runs, fleetRun.peakUse); row.shims > 0 && use > 0 && !use.saturated() {
			largest = max(largest, row.clients)
		}
	}
	if largest > 0 {
		fmt.Fprintf(c.Out, "\nThe largest of these fleets with shims that does not saturate the machine has %d clients.\n", largest)
	}
	return errors.Join(violations...)
}

// print writes the row, and returns an error if it exceeds a limit.
func (r fleetRow) print(out io.Writer, runs []fleetRun) error {
	cpu := func(of func(effort) time.Duration) string {
		e := medianBy(runs, func(run fleetRun) time.Duration { return of(run.steady) }).steady
		return e.ofACore(of(e))
	}
	calls := median(runs, func(run fleetRun) float64 { return run.steady.requests / run.steady.elapsed.Seconds() }) / float64(r.clients)
	delivery := median(runs, func(run fleetRun) time.Duration { return run.delivery })
	atRest := median(runs, func(run fleetRun) machineUse { return run.steady.machine })
	use := median(runs, fleetRun.peakUse)
	stranded, delivered := "-", "-"
	if r.watch {
		stranded = fmt.Sprint(median(runs, func(run fleetRun) float64 { return run.stranded }))
		delivered = use.mark(fmt.Sprintf("%.2f s", delivery.Seconds()))
	}
	var ejections tally
	for _, run := range runs {
		ejections.add(run.wrongEjections, run.peakUse())
	}
	printRow(out, r.String(),
		use.mark(fmt.Sprintf("%.1f s", median(runs, func(run fleetRun) time.Duration { return run.startUp }).Seconds())),
		atRest.mark(fmt.Sprintf("%.2f", calls)),
		cpu(func(e effort) time.Duration { return e.etcdCPU }),
		cpu(func(e effort) time.Duration { return e.shimCPU }),
		cpu(func(e effort) time.Duration { return e.clientCPU }),
		atRest.String(), median(runs, func(run fleetRun) machineUse { return run.failoverUse }).String(),
		stranded, delivered, ejections.String())
	tooManyCalls := calls > r.maxCalls && !atRest.saturated()
	tooSlow := delivery > r.maxDelivery && !use.saturated()
	if tooManyCalls || tooSlow || ejections.unsaturated > 0 {
		return fmt.Errorf("%s: want at most %v calls, delivery within %v and no healthy member ejected", r, r.maxCalls, r.maxDelivery)
	}
	return nil
}

func (r fleetRow) run(ctx context.Context, dir string, startEvery time.Duration) (run fleetRun, err error) {
	b, err := startTestbed(ctx, dir, cluster.Config{Shims: int(r.shims)})
	if err != nil {
		return run, err
	}
	defer b.close()
	p, err := b.startFleet(ctx, fleet{Clients: r.clients, StartEvery: startEvery, Watch: r.watch})
	if err != nil {
		return run, err
	}
	defer p.kill()
	run.startUp = p.startUp
	if run.steady, err = b.effortFor(ctx, p, costWindow); err != nil {
		return run, err
	}
	if run.wrongEjections, err = p.ejections(""); err != nil || !r.watch {
		return run, err
	}
	return run, run.partition(ctx, b, p)
}

// partition cuts off the follower with the most watches, writes the key, and waits for all of them to deliver.
func (run *fleetRun) partition(ctx context.Context, b *testbed, p *runningFleet) error {
	leader, err := b.Leader(ctx)
	if err != nil {
		return err
	}
	var victim *cluster.Member
	for _, m := range b.Members() {
		watches, err := m.Metric(ctx, "etcd_debugging_mvcc_watcher_total")
		if err != nil {
			return err
		}
		if m != leader && watches >= run.stranded {
			victim, run.stranded = m, watches
		}
	}
	endpoint := victim.Client().Endpoints()[0]
	tooEarly, err := p.ejections(endpoint)
	if err != nil {
		return err
	}
	began, ticks := time.Now(), readMachineTicks()
	if _, err := fault.Cut.Inject(b.Cluster, victim); err != nil {
		return err
	}
	if _, err := leader.Client().Put(ctx, quietKey, ""); err != nil {
		return err
	}
	if err := p.awaitLines(ctx, time.Minute); err != nil {
		return fmt.Errorf("not every watch has delivered: %w", err)
	}
	run.delivery, run.failoverUse = time.Since(began), readMachineTicks().useSince(ticks)
	clock.Sleep(ctx, aftermath)
	p.kill() // The two counts must see the same logs.
	all, errAll := p.ejections("")
	ofVictim, errVictim := p.ejections(endpoint)
	run.wrongEjections = all - ofVictim + tooEarly
	return errors.Join(errAll, errVictim)
}
