package bench

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// Memory measures the peak memory of the gateway in bursts of calls, and the memory of idle clients.
func Memory(ctx context.Context, c Config) error {
	if runtime.GOOS != "linux" {
		return fmt.Errorf("memory needs Linux, and this is %s", runtime.GOOS)
	}
	withIdle := c.Only == nil || c.Only.MatchString(idleRowName)
	rows, err := selectRows(c.Only, memoryRows())
	if err != nil && !withIdle {
		return fmt.Errorf("%w, nor %q", err, idleRowName)
	}
	var errs []error
	if len(rows) > 0 {
		errs = append(errs, printBursts(ctx, c, rows))
	}
	if withIdle {
		errs = append(errs, printIdleMemory(ctx, c))
	}
	return errors.Join(errs...)
}

func printBursts(ctx context.Context, c Config, rows []memoryRow) error {
	fmt.Fprintf(c.Out, "Peak RSS of a new gateway in front of three new members. The program file includes etcd here.\n"+
		"A row shows the median of %d runs by peak, and the limit holds for every run. It is %v, plus %v times the gRPC lists and %v times the other bytes in flight,\n"+
		"plus %v for each connection and %v for each stream. Stalled clients read again after %v, and their time counts from then.\n\n",
		c.Runs, baseAllowance, grpcListFactor, otherBytesFactor, connectionAllowance, streamAllowance, stallLength)
	printHeader(c.Out, 2, "Load", "Calls", "In flight", "Peak RSS", "Limit", "Time", "Failed", grpcProxy.name)
	var exceeded []error
	for _, row := range rows {
		runs, err := row.measure(ctx, c, callGateway)
		if err != nil {
			return errors.Join(append(exceeded, err)...)
		}
		ofProxy, err := row.measureGRPCProxy(ctx, c)
		if err != nil {
			return errors.Join(append(exceeded, err)...)
		}
		printRow(c.Out, row.cells(medianRun(runs), ofProxy)...)
		for _, run := range runs {
			for _, limit := range row.exceededLimits(run, ofProxy) {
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

func (r memoryRow) cells(run memoryRun, ofProxy *memoryRun) []string {
	proxyCell := unsupportedCell
	if ofProxy != nil {
		proxyCell = ofProxy.peakCell()
	}
	took := fmt.Sprintf("%.1f s", run.Took.Seconds())
	return []string{r.String(), r.size(), r.inFlight().String(), run.peakCell(), r.maxPeak().String(), took, fmt.Sprint(run.Failed), proxyCell}
}

func (r memoryRun) peakCell() string {
	if r.stopped != nil {
		return fmt.Sprintf("stopped at %v", r.peak)
	}
	return r.peak.String()
}

// measureGRPCProxy returns the median run of grpc-proxy, or nil if that cannot serve the load.
func (r memoryRow) measureGRPCProxy(ctx context.Context, c Config) (*memoryRun, error) {
	if r.Transport == separateJSON || r.Load.Call == streamedListCall {
		return nil, nil
	}
	runs, err := r.measure(ctx, c, grpcProxy)
	if err != nil {
		return nil, err
	}
	return new(medianRun(runs)), nil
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
