package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// timedFault is a fault of the comparison. It lasts long enough for the slowest remedy to act: WithRequireLeader
// ends a watch within 6 s, and keepalive detects a frozen member after 11 s.
type timedFault struct {
	fault.Fault
	lasts time.Duration
}

var faults = []timedFault{
	{fault.Cut.At(fault.Follower), 8 * time.Second},
	{fault.Cut.At(fault.Leader), 8 * time.Second},
	{fault.Frozen.At(fault.Follower), 13 * time.Second},
}

// Alternatives compares quorumwise with the best that a user can do without it. All contenders share one
// cluster in each run, so they see the same fault and the same election.
func Alternatives(ctx context.Context, c Config) error {
	selected, err := selectRows(c.Only, faults)
	if err != nil {
		return err
	}
	present := installedContenders(c)
	fmt.Fprintf(c.Out, "Medians of %d runs. Wall-clock time, with its leaderless part in parentheses.\n\n", c.Runs)
	printHeader(c.Out, 2, "Fault", "Client", "Longest watch silence", "Longest time without a Get", "Longest time without a Put", "Failed calls")
	for _, f := range selected {
		plays, err := repeat(ctx, c, func(ctx context.Context, dir string) (load.Play, error) { return f.run(ctx, dir, present) })
		if err != nil {
			return fmt.Errorf("%s: %w", f, err)
		}
		for _, who := range present {
			failed := median(plays, func(p load.Play) int { return judge.Sum(p.Apps[who.name], p, p.Fault).FailedCalls() })
			printRow(c.Out, fmt.Sprintf("%s, %.0f s", f, f.lasts.Seconds()), who.name,
				medianWait(plays, who.name, "watch"), medianWait(plays, who.name, "get"), medianWait(plays, who.name, "put"), fmt.Sprint(failed))
		}
	}
	return nil
}

func installedContenders(c Config) (present []contender) {
	for _, who := range contenders {
		if _, err := exec.LookPath(who.needs); who.needs != "" && err != nil {
			fmt.Fprintf(c.Out, "%s is not installed, so %q is left out.\n", who.needs, who.name)
			continue
		}
		present = append(present, who)
	}
	return present
}

func (f timedFault) run(ctx context.Context, dir string, contenders []contender) (load.Play, error) {
	ctx, cancel := context.WithTimeout(ctx, f.lasts+time.Minute)
	defer cancel()
	p := load.Play{Apps: map[string][]load.Record{}}
	b, err := startTestbed(ctx, dir, cluster.Config{Shims: 3})
	if err != nil {
		return p, err
	}
	defer b.close()
	// The victim is the first member, because that is the one that the proxies prefer.
	victim, survivor := b.Members()[0], b.Members()[1]
	leader := survivor
	if f.Role == fault.Leader {
		leader = victim
	}
	if err := b.Transfer(ctx, leader); err != nil {
		return p, err
	}
	stopBeats := startBeats(ctx, survivor, callInterval)
	defer stopBeats()
	workloads := map[string]*workload{}
	for _, who := range contenders {
		cli, disconnect, err := who.connect(ctx, b)
		if err != nil {
			return p, fmt.Errorf("%s: %w", who.name, err)
		}
		defer disconnect()
		w, err := startWorkload(ctx, cli, who.retries, victim)
		if err != nil {
			return p, fmt.Errorf("%s: %w", who.name, err)
		}
		defer w.stop()
		workloads[who.name] = w
	}
	// A random part keeps the fault out of phase with the contenders' periodic checks.
	clock.Sleep(ctx, time.Second+rand.N(500*time.Millisecond))
	p.Fault = time.Now()
	if _, err := f.Kind.Inject(b.Cluster, victim); err != nil {
		return p, err
	}
	clock.Sleep(ctx, f.lasts)
	p.Ended, p.Beats = time.Now(), stopBeats()
	for name, w := range workloads {
		p.Apps[name] = w.stop()
	}
	return p, ctx.Err()
}
