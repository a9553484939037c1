package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// failoverRow is a scenario with the limits for its medians. The limits exclude leaderless time, which no
// client can shorten. Zero means no limit.
type failoverRow struct {
	scenario   string
	watch, get time.Duration
	client     string // see [scenario.Scenario]
}

func (r failoverRow) String() string {
	if r.client == "" {
		return r.scenario
	}
	return r.scenario + ", " + r.client
}

var failoverRows = []failoverRow{
	{scenario: "follower-cut", watch: 500 * time.Millisecond, get: 200 * time.Millisecond},
	{scenario: "follower-cut-no-shims", watch: 700 * time.Millisecond, get: 200 * time.Millisecond},
	{scenario: "follower-frozen", watch: 500 * time.Millisecond, get: 200 * time.Millisecond},
	{scenario: "leader-cut", watch: 500 * time.Millisecond, get: 200 * time.Millisecond},
	{scenario: "gateway-follower-cut", watch: time.Second, get: time.Second},
	{scenario: "rolling-defragmentation-drained", watch: 250 * time.Millisecond, get: 250 * time.Millisecond},
}

// Failover measures how long applications wait after a fault. It returns an error if a median exceeds its
// limit, or if the judge fails any single run.
func Failover(ctx context.Context, c Config) error {
	return measureFailover(ctx, c, failoverRows, scenario.Once)
}

type scenarioRunner func(context.Context, scenario.Scenario, scenario.Options) scenario.Try

func measureFailover(ctx context.Context, c Config, rows []failoverRow, run scenarioRunner) error {
	rows, err := selectRows(c.Only, rows)
	if err != nil || c.Runs == 0 {
		return err
	}
	fmt.Fprintf(c.Out, "Medians of %d runs, %s / %s. Wall-clock time, with its leaderless part in parentheses.\n\n", c.Runs, load.Ours, load.Official)
	printHeader(c.Out, 1, "Scenario", "Longest watch silence", "Longest time without a Get", "Failed calls", "Leases lost")
	var violations []error
	for _, row := range rows {
		tries, err := row.run(ctx, c, run)
		if err != nil {
			return errors.Join(append(violations, err)...)
		}
		printRow(c.Out, row.cells(tries)...)
		violations = append(violations, row.failedRuns(tries)...)
		violations = append(violations, row.exceededLimits(tries)...)
	}
	return errors.Join(violations...)
}

func (r failoverRow) run(ctx context.Context, c Config, run scenarioRunner) ([]scenario.Try, error) {
	sc := scenario.List[slices.IndexFunc(scenario.List, func(sc scenario.Scenario) bool { return sc.Name == r.scenario })]
	sc.Client = r.client
	if sc.Data > 0 {
		c.Parallel = 1 // Defragmentation saturates the CPU, so parallel runs would measure each other.
	}
	return repeat(ctx, c, func(ctx context.Context, dir string) (scenario.Try, error) {
		try := run(ctx, sc, scenario.Options{Dir: dir})
		if try.Status == scenario.Broken {
			return try, fmt.Errorf("%s: %s", r, strings.Join(try.Why, "; "))
		}
		return try, nil
	})
}

func (r failoverRow) cells(tries []scenario.Try) []string {
	var plays []load.Play
	for _, try := range tries {
		plays = append(plays, try.Play)
	}
	waits := func(kind string) string {
		return medianWait(plays, load.Ours, kind) + " / " + medianWait(plays, load.Official, kind)
	}
	counts := func(count func(judge.Summary) int) string {
		return fmt.Sprintf("%d / %d",
			median(tries, func(t scenario.Try) int { return count(t.Sums[load.Ours]) }),
			median(tries, func(t scenario.Try) int { return count(t.Sums[load.Official]) }))
	}
	leasesLost := func(s judge.Summary) int { return s.LeasesLost }
	return []string{r.String(), waits("watch"), waits("get"), counts(judge.Summary.FailedCalls), counts(leasesLost)}
}

func (r failoverRow) exceededLimits(tries []scenario.Try) (errs []error) {
	for kind, limit := range map[string]time.Duration{"watch": r.watch, "get": r.get} {
		got := median(tries, func(t scenario.Try) time.Duration { return t.Sums[load.Ours].Longest[kind].For })
		if got = got.Round(10 * time.Millisecond); limit > 0 && got > limit {
			errs = append(errs, fmt.Errorf("%s: %s waited %v while the cluster had a leader; the limit is %v", r, kind, got, limit))
		}
	}
	return errs
}

// failedRuns reports each run that the judge failed, because a median would hide a single safety violation.
func (r failoverRow) failedRuns(tries []scenario.Try) (errs []error) {
	for i, try := range tries {
		if try.Status == scenario.Failed {
			errs = append(errs, fmt.Errorf("%s: run %d failed: %s", r, i+1, strings.Join(try.Why, "; ")))
		}
	}
	return errs
}
