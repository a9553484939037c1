package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

type serviceCPURow struct {
	serviceSetup
	maxRatio float64 // Zero means no limit.
}

func (r serviceCPURow) String() string { return fmt.Sprint("cpu, ", r.serviceSetup) }

// The row with shims comes last, because the rows share a cluster whose shims are never stopped.
var serviceCPURows = []fmt.Stringer{
	serviceCPURow{serviceSetup: byDefault, maxRatio: 3},
	serviceCPURow{serviceSetup: everySecond},
	serviceCPURow{serviceSetup: everyTwoSeconds, maxRatio: 1.7},
	serviceCPURow{serviceSetup: withShims},
}

func printServiceCPU(ctx context.Context, c Config, rows []serviceCPURow) error {
	if runtime.GOOS != "linux" {
		fmt.Fprintln(c.Out, "CPU is left out, because it needs Linux.")
		return nil
	}
	runs, err := repeat(ctx, c, func(ctx context.Context, dir string) ([]serviceCost, error) {
		return measureServiceCPU(ctx, dir, fleet{Clients: c.Services, StartEvery: c.startEvery(), Watch: true}, rows)
	})
	if err != nil {
		return fmt.Errorf("cpu: %w", err)
	}
	printHeader(c.Out, 1, fmt.Sprint(c.Services, " services"), "Calls added a second, in all", "CPU of members", "of shims", "of members with the official client", "Ratio", "Limit", "Machine")
	var violations []error
	for i, row := range rows {
		violations = append(violations, row.print(c.Out, costsOfRow(runs, i)))
	}
	return errors.Join(violations...)
}

// cpuRatio compares the CPU that members and shims use in a second.
func (c serviceCost) cpuRatio() float64 {
	cores := func(e effort) float64 { return (e.etcdCPU + e.shimCPU).Seconds() / e.elapsed.Seconds() }
	return cores(c.ours) / cores(c.official)
}

// addedCalls is how many more calls the members get in a second than with official clients, those of the shims included.
func (c serviceCost) addedCalls() float64 {
	rate := func(e effort) float64 { return e.requests / e.elapsed.Seconds() }
	return rate(c.ours) - rate(c.official)
}

// print writes the row, and returns an error if it exceeds its limit.
func (r serviceCPURow) print(out io.Writer, runs []serviceCost) error {
	run, use := medianBy(runs, serviceCost.cpuRatio), median(runs, serviceCost.peakUse)
	shims, limit := "-", "-"
	if r.shims > 0 {
		shims = run.ours.ofACore(run.ours.shimCPU)
	}
	if r.maxRatio > 0 {
		limit = fmt.Sprint(r.maxRatio)
	}
	printRow(out, r.String(), fmt.Sprintf("%.0f", median(runs, serviceCost.addedCalls)), run.ours.ofACore(run.ours.etcdCPU), shims, run.official.ofACore(run.official.etcdCPU),
		use.mark(fmt.Sprintf("%.2f", run.cpuRatio())), limit, use.String())
	if r.maxRatio > 0 && run.cpuRatio() > r.maxRatio && !use.saturated() {
		return fmt.Errorf("%s: the members use %.2f times the CPU that official clients cost; the limit is %v", r, run.cpuRatio(), r.maxRatio)
	}
	return nil
}

// measureServiceCPU measures the official services first and without shims, which their users would not run. All rows
// therefore have the same denominator.
func measureServiceCPU(ctx context.Context, dir string, f fleet, rows []serviceCPURow) (costs []serviceCost, err error) {
	b, err := startTestbed(ctx, dir, cluster.Config{})
	if err != nil {
		return nil, err
	}
	defer b.close()
	officialFleet := f
	officialFleet.Official = true
	official, err := b.serviceEffort(ctx, officialFleet, costWindow)
	if err != nil {
		return nil, err
	}
	for _, row := range rows {
		if row.shims > 0 {
			if err := b.addShims(ctx); err != nil {
				return nil, err
			}
		}
		f.CheckInterval = row.checkInterval
		ours, err := b.serviceEffort(ctx, f, costWindow)
		if err != nil {
			return nil, err
		}
		costs = append(costs, serviceCost{ours, official})
	}
	return costs, nil
}

// addShims returns when all members have a shim that listens, so that the first client finds them.
func (b *testbed) addShims(ctx context.Context) error {
	for i, m := range b.Members() {
		m.HasShim = true
		if err := m.StartShim(); err != nil {
			return err
		}
		if !awaitListener(ctx, b.shims[b.endpoints[i]]) {
			return fmt.Errorf("the shim of %s does not listen: %s", m.Name, m.Shim().Output())
		}
	}
	return nil
}
