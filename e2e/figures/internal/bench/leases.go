package bench

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"
)

const (
	fewLeases, manyLeases = 100, 10_000
	// maxLeaseCPURatio limits the members' CPU for manyLeases, relative to an official client at a follower.
	maxLeaseCPURatio = 0.25

	// The search for the most leases halves mostLeasesTried until a client keeps them, or they are fewer than fewestLeasesTried.
	mostLeasesTried, fewestLeasesTried = 320_000, 1000
	// leasePeerRTT is between the members during that search, as in the zones of one region.
	leasePeerRTT = 2 * time.Millisecond
)

// leaseTable is a part of the figure, which --only selects by this name.
type leaseTable string

func (t leaseTable) String() string { return string(t) }

const (
	leaseCPUTable   leaseTable = "cpu"
	mostLeasesTable leaseTable = "most"
)

// Leases prints what the leases of one client cost the members, and how many of them it can keep.
func Leases(ctx context.Context, c Config) error {
	if c.Runs < 1 {
		return fmt.Errorf("--runs %d: leases needs at least 1", c.Runs)
	}
	tables, err := selectRows(c.Only, []leaseTable{leaseCPUTable, mostLeasesTable})
	if err != nil {
		return err
	}
	if slices.Contains(tables, leaseCPUTable) {
		err = printLeaseCPU(ctx, c)
	}
	if slices.Contains(tables, mostLeasesTable) {
		err = errors.Join(err, printMostLeases(ctx, c))
	}
	return err
}

func printLeaseCPU(ctx context.Context, c Config) error {
	if runtime.GOOS != "linux" {
		fmt.Fprintln(c.Out, "CPU is left out, because it needs Linux.")
		return nil
	}
	printHeader(c.Out, 1, "Client", "Leases", "CPU of members", "Relative to the first row", "Most leases lost in a run")
	var violations []error
	for _, count := range []int{fewLeases, manyLeases} {
		c.Parallel = 1
		if count == fewLeases {
			c.Parallel = c.Runs // These runs leave the machine almost idle.
		}
		runs, err := repeat(ctx, c, func(ctx context.Context, dir string) ([]leaseResult, error) {
			return runEachLeaseClient(ctx, dir, leaseTrial{etcd: c.Etcd, count: count})
		})
		if err != nil {
			return fmt.Errorf("%d leases: %w", count, err)
		}
		for i, client := range leaseClients {
			cores := median(runs, func(run []leaseResult) float64 { return run[i].cores })
			ratio := median(runs, func(run []leaseResult) float64 { return run[i].cores / run[0].cores })
			lost := 0
			for _, run := range runs {
				lost = max(lost, run[i].lost)
			}
			printRow(c.Out, client.name, fmt.Sprint(count), fmt.Sprintf("%.1f %%", 100*cores), fmt.Sprintf("%.2f", ratio), fmt.Sprint(lost))
			// The limits are for the built-in etcd, because some releases make a linearizable read for each renewal.
			if client.isOurs && c.Etcd == "" {
				violations = append(violations, checkLeaseLimits(client.name, count, ratio, lost))
			}
		}
	}
	fmt.Fprintln(c.Out)
	return errors.Join(violations...)
}

func checkLeaseLimits(client string, count int, cpuRatio float64, lost int) error {
	if lost > 0 {
		return fmt.Errorf("%s has lost %d of %d leases", client, lost, count)
	}
	if count == manyLeases && cpuRatio > maxLeaseCPURatio {
		return fmt.Errorf("%s: the members use %.2f times the CPU for %d leases; the limit is %v", client, cpuRatio, count, maxLeaseCPURatio)
	}
	return nil
}

// runEachLeaseClient returns the results in the order of leaseClients.
func runEachLeaseClient(ctx context.Context, dir string, trial leaseTrial) (results []leaseResult, err error) {
	for _, client := range leaseClients {
		result, err := trial.run(ctx, dir, client)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", client.name, err)
		}
		results = append(results, result)
	}
	return results, nil
}

func printMostLeases(ctx context.Context, c Config) error {
	c.Parallel = 1 // The runs would compete for the CPU.
	printHeader(c.Out, 1, "Client", "Most leases kept, to a factor of two", "In each run")
	for _, client := range leaseClients {
		first := mostLeasesTried
		runs, err := repeat(ctx, c, func(ctx context.Context, dir string) (int, error) {
			most, err := findMostLeases(ctx, dir, client, leaseTrial{etcd: c.Etcd, count: first, peerRTT: leasePeerRTT, endsAtLoss: true})
			first = min(max(2*most, fewestLeasesTried), mostLeasesTried) // The next run need not repeat the hopeless counts.
			return most, err
		})
		if err != nil {
			return fmt.Errorf("%s: %w", client.name, err)
		}
		printRow(c.Out, client.name, fmt.Sprint(median(runs, func(most int) int { return most })), fmt.Sprint(runs))
	}
	return nil
}

// findMostLeases halves the count of the trial until the client loses no lease. It returns zero if that never happens.
func findMostLeases(ctx context.Context, dir string, client leaseClient, trial leaseTrial) (int, error) {
	for ; trial.count >= fewestLeasesTried; trial.count /= 2 {
		if result, err := trial.run(ctx, dir, client); err != nil || result.lost == 0 {
			return trial.count, err
		}
	}
	return 0, nil
}
