package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// Service measures what ordinary services cost the members, and how they fail over. See [service] for what they do.
// It returns an error if a median exceeds its limit or a call fails in a partition, unless the machine was saturated.
func Service(ctx context.Context, c Config) error {
	rows, err := selectRows(c.Only, slices.Concat(serviceCallsRows(), serviceCPURows, serviceCutRows))
	if err != nil {
		return err
	}
	c.Parallel = 1 // Parallel runs would saturate the machine and measure each other.
	fmt.Fprintf(c.Out, "Medians of %d runs; the failed calls are their sum.\n", c.Runs)
	explainSaturation(c.Out)
	return errors.Join(
		printTable(ctx, c, rows, printServiceCalls),
		printTable(ctx, c, rows, printServiceCPU),
		printTable(ctx, c, rows, printServiceCut))
}

// serviceSetup is one answer to the question of what a fleet of services should run.
type serviceSetup struct {
	checkInterval time.Duration // Zero is the default.
	shims         shimCount
}

// These are the setups that the tables compare.
var (
	byDefault       = serviceSetup{}
	everySecond     = serviceSetup{checkInterval: time.Second}
	everyTwoSeconds = serviceSetup{checkInterval: 2 * time.Second}
	withShims       = serviceSetup{shims: 3}
)

func (s serviceSetup) String() string {
	if s.checkInterval > 0 {
		return fmt.Sprint("checks every ", s.checkInterval)
	}
	return s.shims.String()
}

// printTable passes the rows of one type to the function that measures them, unless there are none.
func printTable[Row fmt.Stringer](ctx context.Context, c Config, all []fmt.Stringer, measure func(context.Context, Config, []Row) error) error {
	var rows []Row
	for _, candidate := range all {
		if row, ok := candidate.(Row); ok {
			rows = append(rows, row)
		}
	}
	if len(rows) == 0 || ctx.Err() != nil {
		return ctx.Err()
	}
	defer fmt.Fprintln(c.Out)
	return measure(ctx, c, rows)
}

// startServices returns when the services are ready and have settled. The official client has no checks to settle.
func (b *testbed) startServices(ctx context.Context, f fleet) (*runningFleet, error) {
	f.Endpoints, f.Shims = b.endpoints, b.shims
	running, err := b.launchFleet(ctx, "service", f)
	if err != nil {
		return nil, err
	}
	if f.Official {
		clock.Sleep(ctx, getInterval)
	} else {
		clock.Sleep(ctx, settleTime)
	}
	return running, nil
}

// serviceEffort runs services for one window.
func (b *testbed) serviceEffort(ctx context.Context, f fleet, window time.Duration) (effort, error) {
	running, err := b.startServices(ctx, f)
	if err != nil {
		return effort{}, err
	}
	defer running.kill()
	return b.effortFor(ctx, running, window)
}

// serviceCost is the effort for our services, and for as many official ones on the same cluster.
type serviceCost struct{ ours, official effort }

func (c serviceCost) peakUse() machineUse { return max(c.ours.machine, c.official.machine) }

// costsOfRow picks the costs of one row from runs that have each measured all rows.
func costsOfRow(runs [][]serviceCost, row int) (costs []serviceCost) {
	for _, run := range runs {
		costs = append(costs, run[row])
	}
	return costs
}
