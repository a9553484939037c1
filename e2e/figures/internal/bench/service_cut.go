package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

const (
	// cutServices gives about ten watches to each member, and leaves the machine mostly idle.
	cutServices = 30
	// cutLength lets every service call Ready, and is longer than the timeout of a call that the partition catches.
	cutLength = readyInterval
	// failoverWindow is the start of the partition, over which the use of the machine is measured.
	failoverWindow = time.Second
	// cutWriters are further services, which also write. Their watches are not timed, because writes make a client busy.
	cutWriters = 6
)

type serviceCutRow struct {
	serviceSetup
	maxMean, maxLongest time.Duration // These limit the silences. Zero means no limit.
}

func (r serviceCutRow) String() string { return fmt.Sprint("follower-cut, ", r.serviceSetup) }

var serviceCutRows = []fmt.Stringer{
	serviceCutRow{serviceSetup: byDefault, maxMean: 350 * time.Millisecond},
	serviceCutRow{serviceSetup: everySecond},
	serviceCutRow{serviceSetup: everyTwoSeconds, maxMean: 1500 * time.Millisecond, maxLongest: 2600 * time.Millisecond},
	serviceCutRow{serviceSetup: withShims},
}

// cutRun holds the results of one partition. A lost lease ends the run with an error.
type cutRun struct {
	samples       int           // So many watches were on the partitioned follower.
	mean, longest time.Duration // These are the silences of those watches.
	failed        failedCalls   // These are of all services.
	machine       machineUse
}

func printServiceCut(ctx context.Context, c Config, rows []serviceCutRow) error {
	printHeader(c.Out, 1, fmt.Sprint(cutServices, " services"), "Watches on the follower", "Their mean silence", "The longest in any run", "Limits",
		"Failed Gets", "Failed Puts", "Failed Ready calls", "Machine")
	var violations []error
	for _, row := range rows {
		runs, err := repeat(ctx, c, row.run)
		if err != nil {
			return fmt.Errorf("%s: %w", row, err)
		}
		violations = append(violations, row.print(c.Out, runs))
	}
	return errors.Join(violations...)
}

// print writes the row, and returns an error if it exceeds a limit.
func (r serviceCutRow) print(out io.Writer, runs []cutRun) error {
	var gets, puts, ready tally
	var longest time.Duration
	for _, run := range runs {
		gets.add(run.failed.Gets, run.machine)
		puts.add(run.failed.Puts, run.machine)
		ready.add(run.failed.Ready, run.machine)
		if !run.machine.saturated() {
			longest = max(longest, run.longest)
		}
	}
	run := medianBy(runs, func(run cutRun) time.Duration { return run.mean })
	use := median(runs, func(run cutRun) machineUse { return run.machine })
	limits := seconds(r.maxMean) + " and " + seconds(r.maxLongest)
	printRow(out, r.String(), fmt.Sprint(run.samples), use.mark(seconds(run.mean)), seconds(longest), limits,
		gets.String(), puts.String(), ready.String(), use.String())
	exceeds := func(silence, limit time.Duration) bool { return limit > 0 && silence > limit }
	switch {
	case gets.unsaturated+puts.unsaturated+ready.unsaturated > 0:
		return fmt.Errorf("%s: want no failed call", r)
	case exceeds(run.mean, r.maxMean) && !use.saturated(), exceeds(longest, r.maxLongest):
		return fmt.Errorf("%s: the limits of the mean and the longest silence are %s", r, limits)
	}
	return nil
}

// seconds formats a duration for a table, in which zero stands for none.
func seconds(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f s", d.Seconds())
}

// startCutServices returns the services whose watches are timed, followed by the writers.
func (r serviceCutRow) startCutServices(ctx context.Context, b *testbed) (*runningFleet, error) {
	if r.shims > 0 {
		if err := b.addShims(ctx); err != nil {
			return nil, err
		}
	}
	// The starts are spread over an interval, so that the checks of the services are out of step when the partition begins.
	spread := max(time.Second, r.checkInterval)
	f := fleet{Endpoints: b.endpoints, Shims: b.shims, Watch: true, CheckInterval: r.checkInterval}
	f.Clients, f.StartEvery, f.Writes = cutWriters, spread/cutWriters, true
	writers, err := b.launchFleet(ctx, "writer", f)
	if err != nil {
		return nil, err
	}
	f.Clients, f.StartEvery, f.Writes = cutServices, spread/cutServices, false
	all, err := b.startServices(ctx, f)
	if err != nil {
		writers.kill()
		return nil, err
	}
	all.processes = append(all.processes, writers.processes...)
	return all, nil
}

func (r serviceCutRow) run(ctx context.Context, dir string) (cutRun, error) {
	b, err := startTestbed(ctx, dir, cluster.Config{})
	if err != nil {
		return cutRun{}, err
	}
	defer b.close()
	p, err := r.startCutServices(ctx, b)
	if err != nil {
		return cutRun{}, err
	}
	defer p.kill()
	leader, err := b.Leader(ctx)
	if err != nil {
		return cutRun{}, err
	}
	victim, before, err := b.locateWatches(ctx, p, leader)
	if err != nil {
		return cutRun{}, err
	}
	began, ticks := time.Now(), readMachineTicks()
	if _, err := fault.Cut.Inject(b.Cluster, victim); err != nil {
		return cutRun{}, err
	}
	put, err := leader.Client().Put(ctx, quietKey, "")
	if err != nil {
		return cutRun{}, err
	}
	clock.Sleep(ctx, failoverWindow)
	use := readMachineTicks().useSince(ticks)
	if !clock.Sleep(ctx, cutLength-failoverWindow) {
		return cutRun{}, ctx.Err()
	}
	after, err := p.serviceStates()
	if err != nil {
		return cutRun{}, err
	}
	run, err := followerCut{victim.ID(), began, put.Header.Revision}.summarize(before, after)
	run.machine = use
	return run, err
}

// locateWatches returns the follower with the most watches, and states that name the member of each watch. An event
// reveals that member. If the follower's own count disagrees afterwards, a watch has moved, and it tries again.
func (b *testbed) locateWatches(ctx context.Context, p *runningFleet, leader *cluster.Member) (*cluster.Member, []serviceState, error) {
	const attempts = 5
	for range attempts {
		if _, err := leader.Client().Put(ctx, quietKey, ""); err != nil {
			return nil, nil, err
		}
		clock.Sleep(ctx, getInterval/2+rand.N(getInterval)) // The partition must not be in step with the event.
		states, err := p.serviceStates()
		if err != nil {
			return nil, nil, err
		}
		watches := map[uint64]int{}
		for _, s := range states {
			watches[s.Member]++
		}
		var victim *cluster.Member
		for _, m := range b.Members() {
			if m != leader && (victim == nil || watches[m.ID()] > watches[victim.ID()]) {
				victim = m
			}
		}
		counted, err := victim.Metric(ctx, "etcd_debugging_mvcc_watcher_total")
		if err != nil || int(counted) == watches[victim.ID()] {
			return victim, states, err
		}
	}
	return nil, nil, errors.New("the watches keep moving before the partition; use an idle machine")
}

// followerCut is the partition of a follower, right after whose beginning the watched key was written.
type followerCut struct {
	member   uint64
	began    time.Time
	revision int64
}

// summarize compares the states before and after the partition. A watch is silent from the cut until the write
// arrives, and counts only if it was on the partitioned member and is not a writer's.
func (c followerCut) summarize(before, after []serviceState) (run cutRun, err error) {
	var total time.Duration
	for i, s := range after {
		if s.Revision < c.revision {
			return run, fmt.Errorf("a watch has delivered nothing in a partition of %v", cutLength)
		}
		run.failed.Gets += s.Failed.Gets - before[i].Failed.Gets
		run.failed.Puts += s.Failed.Puts - before[i].Failed.Puts
		run.failed.Ready += s.Failed.Ready - before[i].Failed.Ready
		if before[i].Member == c.member && !s.Writes {
			silence := s.Delivered.Sub(c.began)
			run.samples, run.longest, total = run.samples+1, max(run.longest, silence), total+silence
		}
	}
	if run.samples == 0 {
		return run, errors.New("no watch was on the partitioned follower")
	}
	run.mean = total / time.Duration(run.samples)
	return run, nil
}
