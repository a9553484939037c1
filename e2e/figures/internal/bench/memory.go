package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// Memory measures the peak memory of the gateway in bursts of calls, and the memory of idle clients.
func Memory(ctx context.Context, c Config) error {
	if c.Runs < 1 || runtime.GOOS != "linux" {
		return fmt.Errorf("--runs %d on %s: memory needs at least 1, and Linux", c.Runs, runtime.GOOS)
	}
	sidecar, err := readSidecar()
	if err != nil {
		return err
	}
	withIdle := c.Only == nil || c.Only.MatchString(idleRowName)
	rows, err := selectRows(c.Only, memoryRows())
	if err != nil && !withIdle {
		return fmt.Errorf("%w, nor %q", err, idleRowName)
	}
	var errs []error
	if len(rows) > 0 {
		errs = append(errs, printBursts(ctx, c, sidecar, rows))
	}
	if withIdle {
		errs = append(errs, printIdleMemory(ctx, c, sidecar))
	}
	return errors.Join(errs...)
}

func printBursts(ctx context.Context, c Config, sidecar proxyKind, rows []memoryRow) error {
	fmt.Fprintf(c.Out, "Peak RSS of a new gateway with %s, in front of three new members. The program file includes etcd here.\n"+
		"A row shows the median of %d runs by peak, and the limits hold for every run. At %dx, the limit is %v, plus %v for each connection and %v for each stream.\n"+
		"Stalled clients read again after %v, and their time counts from then. The other client's longest calls are shown as before → during the stall.\n\n",
		strings.Join(sidecar.env, " "), c.Runs, overload, sidecarLimit, connectionAllowance, streamAllowance, stallLength)
	printHeader(c.Out, 2, "Load", "Calls", "Peak RSS", "Limit", "Time", "Succeeded", "Refused", "Failed",
		"Other client's Get", "Other client's list", "Without the variables", grpcProxy.name, "First error")
	var exceeded []error
	for _, row := range rows {
		runs, err := row.measure(ctx, c, sidecar)
		if err != nil {
			return errors.Join(append(exceeded, err)...)
		}
		comparisons, err := row.compare(ctx, c)
		if err != nil {
			return errors.Join(append(exceeded, err)...)
		}
		shown := medianRun(runs)
		printRow(c.Out, slices.Concat(row.cells(shown), comparisons, []string{shown.firstError()})...)
		for _, run := range runs {
			for _, limit := range row.exceededLimits(run) {
				exceeded = append(exceeded, fmt.Errorf("%s: %s", row, limit))
			}
		}
	}
	fmt.Fprintln(c.Out)
	return errors.Join(exceeded...)
}

func medianRun(runs []memoryRun) memoryRun {
	return medianBy(runs, func(r memoryRun) byteSize { return r.peak })
}

func (r memoryRow) cells(run memoryRun) []string {
	cells := []string{r.String(), r.size(), run.peakCell(), r.maxPeak().String()}
	if run.stopped != nil {
		return append(cells, "", "", "", "", "", "")
	}
	o := run.Outcomes
	cells = append(cells, fmt.Sprintf("%.1f s", run.Took.Seconds()), fmt.Sprint(o.Succeeded), fmt.Sprint(o.Refused), fmt.Sprint(o.Failed))
	if r.Load.Stalled == 0 {
		return append(cells, "", "")
	}
	change := func(before, during callSeries) string {
		return fmt.Sprintf("%.2f → %.2f s", before.Longest.Seconds(), during.Longest.Seconds())
	}
	return append(cells, change(run.BeforeStall.Gets, run.DuringStall.Gets), change(run.BeforeStall.Lists, run.DuringStall.Lists))
}

func (r memoryRun) peakCell() string {
	if r.stopped != nil {
		return fmt.Sprintf("stopped at %v", r.peak)
	}
	return r.peak.String()
}

func (r memoryRun) firstError() string {
	if r.stopped != nil {
		return r.stopped.Error()
	}
	var first string
	for _, o := range []outcomes{r.Outcomes, r.DuringStall.Gets.Outcomes, r.DuringStall.Lists.Outcomes} {
		first = cmp.Or(first, o.FirstFailure, o.FirstRefusal)
	}
	return first
}

// compare returns the cells of the gateway without the sidecar's variables and of grpc-proxy. No limit applies to them.
func (r memoryRow) compare(ctx context.Context, c Config) ([]string, error) {
	cells := make([]string, 2)
	if r.Scale != ordinary || r.Transport == separateJSON {
		return cells, nil
	}
	kinds := []proxyKind{callGateway, grpcProxy}
	if r.Load.Call == streamedListCall {
		kinds = kinds[:1]
		cells[1] = unsupportedCell
	}
	for i, kind := range kinds {
		runs, err := r.measure(ctx, c, kind)
		if err != nil {
			return nil, err
		}
		run := medianRun(runs)
		cells[i] = run.peakCell()
		if lost := run.Outcomes.Refused + run.Outcomes.Failed; lost > 0 {
			cells[i] += fmt.Sprintf(", %d calls lost", lost)
		}
	}
	return cells, nil
}

func (r memoryRow) measure(ctx context.Context, c Config, kind proxyKind) ([]memoryRun, error) {
	c.Parallel = 1 // The watchdog's limits are for one run at a time.
	runs, err := repeat(ctx, c, func(ctx context.Context, dir string) (memoryRun, error) { return r.run(ctx, dir, kind) })
	if err != nil {
		return nil, fmt.Errorf("%s, through %s: %w", r, kind.name, err)
	}
	return runs, nil
}

// run starts a cluster of its own, because members keep the memory of a load, and keep working on one that was ended.
func (r memoryRow) run(ctx context.Context, dir string, kind proxyKind) (run memoryRun, err error) {
	b, err := startTestbed(ctx, dir, cluster.Config{})
	if err != nil {
		return run, err
	}
	defer b.close()
	p, err := b.startProxy(ctx, kind)
	if err != nil {
		return run, err
	}
	defer p.Kill()
	if _, err := writeKeys(ctx, b.Members()[0].Client(), listKey, r.Load.Keys, r.Load.ValueSize, r.Load.keysPerRevision()); err != nil {
		return run, err
	}
	clock.Sleep(ctx, time.Second) // The proxy connects to all members.

	ctx, stopWatchdog := context.WithCancel(ctx)
	defer stopWatchdog()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return b.watchMemory(ctx, p) })
	group.Go(func() (err error) {
		defer stopWatchdog()
		run.burstResult, err = resultOf[burstResult](ctx, b, memoryApp{r, p.address})
		return err
	})
	err = group.Wait()
	if _, isWatchdog := errors.AsType[watchdogError](err); err != nil && !isWatchdog {
		return run, err
	}
	run.stopped = err
	run.peak, err = peakRSS.of(p.Process)
	return run, err
}
