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

	maxMeanSilence = 350 * time.Millisecond
)

type serviceCutRow struct{}

func (serviceCutRow) String() string { return "follower-cut" }

// cutRun holds the results of one partition.
type cutRun struct {
	samples                 int           // So many watches were on the partitioned follower.
	mean, longest           time.Duration // These are the silences of those watches.
	failedGets, failedReady int           // These count the calls of all services.
	machine                 machineUse
}

func printServiceCut(ctx context.Context, c Config, rows []serviceCutRow) error {
	row := rows[0]
	runs, err := repeat(ctx, c, func(ctx context.Context, dir string) (cutRun, error) { return row.run(ctx, dir) })
	if err != nil {
		return fmt.Errorf("%s: %w", row, err)
	}
	printHeader(c.Out, 1, fmt.Sprint(cutServices, " services"), "Watches on the follower", "Their mean silence", "Limit", "The longest",
		"Failed Gets", "Failed Ready calls", "Machine")
	return row.print(c.Out, runs)
}

// print writes the row, and returns an error if it exceeds a limit.
func (r serviceCutRow) print(out io.Writer, runs []cutRun) error {
	var gets, ready tally
	for _, run := range runs {
		gets.add(run.failedGets, run.machine)
		ready.add(run.failedReady, run.machine)
	}
	run := medianBy(runs, func(run cutRun) time.Duration { return run.mean })
	use := median(runs, func(run cutRun) machineUse { return run.machine })
	seconds := func(d time.Duration) string { return fmt.Sprintf("%.2f s", d.Seconds()) }
	printRow(out, r.String(), fmt.Sprint(run.samples), use.mark(seconds(run.mean)), seconds(maxMeanSilence), use.mark(seconds(run.longest)),
		gets.String(), ready.String(), use.String())
	tooSlow := run.mean > maxMeanSilence && !use.saturated()
	if tooSlow || gets.unsaturated+ready.unsaturated > 0 {
		return fmt.Errorf("%s: want a mean silence of at most %v and no failed call", r, maxMeanSilence)
	}
	return nil
}

func (serviceCutRow) run(ctx context.Context, dir string) (cutRun, error) {
	b, err := startTestbed(ctx, dir, cluster.Config{})
	if err != nil {
		return cutRun{}, err
	}
	defer b.close()
	// The starts are spread over a second, so that the checks of the services are out of step when the partition begins.
	p, err := b.startServices(ctx, fleet{Clients: cutServices, StartEvery: time.Second / cutServices, Watch: true})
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
// arrives, and counts only if it was on the partitioned member.
func (c followerCut) summarize(before, after []serviceState) (run cutRun, err error) {
	var total time.Duration
	for i, s := range after {
		if s.Revision < c.revision {
			return run, fmt.Errorf("a watch has delivered nothing in a partition of %v", cutLength)
		}
		run.failedGets += s.FailedGets - before[i].FailedGets
		run.failedReady += s.FailedReady - before[i].FailedReady
		if before[i].Member == c.member {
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
