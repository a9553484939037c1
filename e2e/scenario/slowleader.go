package scenario

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// SlowLeader is what a scenario expects of shims that run with --move-slow-leader. With the zero
// value, they run without that flag.
type SlowLeader int

// The expectations.
const (
	LeaderMoves SlowLeader = iota + 1 // once; no call fails, and Put latency recovers
	LeaderStays
)

// recoveryTime is how soon after the fault Put latency must be back within twice its healthy value.
const recoveryTime = 15 * time.Second

func (sc Scenario) shimFlags(o Options) []string {
	if sc.SlowLeader == 0 {
		return sc.ShimFlags
	}
	return slices.Concat([]string{"--move-slow-leader"}, o.rootFlags(), sc.ShimFlags)
}

// checkElections returns a sentence if the leadership did not change as expected.
func (s SlowLeader) checkElections(p load.Play) []string {
	want, expected := map[SlowLeader]int{LeaderMoves: 1, LeaderStays: 0}[s]
	if !expected || p.Elections == want {
		return nil
	}
	return []string{fmt.Sprintf("the leadership changed %d times, want %d", p.Elections, want)}
}

// checkRecovery returns a sentence if Puts are still slow after recoveryTime.
func (s SlowLeader) checkRecovery(p load.Play) []string {
	if s != LeaderMoves {
		return nil
	}
	healthy := medianPutLatency(p.Apps[load.Ours], p.Began, p.Fault)
	after := medianPutLatency(p.Apps[load.Ours], p.Fault.Add(recoveryTime), p.Healed)
	switch {
	case after == 0:
		return []string{fmt.Sprintf("no Put began after the first %v of the fault, so recovery was not measured", recoveryTime)}
	case after > 2*healthy:
		return []string{fmt.Sprintf("the median Put took %v after %v, and %v before the fault", after, recoveryTime, healthy)}
	}
	return nil
}

// medianPutLatency is zero if no Put began in the period.
func medianPutLatency(app []load.Record, from, to time.Time) time.Duration {
	var latencies []time.Duration
	for _, r := range app {
		if r.What == load.Put && r.Begin.After(from) && r.Begin.Before(to) {
			latencies = append(latencies, r.End.Sub(r.Begin))
		}
	}
	if len(latencies) == 0 {
		return 0
	}
	slices.Sort(latencies)
	return latencies[len(latencies)/2]
}

// stayReason is a part of what a shim logs when it keeps a slow leader.
type stayReason string

const (
	noFasterVoter stayReason = "no healthy voter has a clearly faster disk"
	shortOfCPU    stayReason = "short of CPU"
)

// errWrongReason fails a scenario whose leader stayed only because its shim never saw a slow disk.
var errWrongReason = errors.New("the leader's shim has not logged why it stays")

// staysBecause checks the leader's shim at the end of a fault. The shim needs the writes of the standard
// workload, and recoveryTime, to decide.
func staysBecause(reason stayReason, act Act) Act {
	return func(ctx context.Context, s *Stage) (func() error, error) {
		m, err := leader(ctx, s)
		if err != nil {
			return nil, err
		}
		began := time.Now()
		heal, err := act(ctx, s)
		return func() error {
			decided := len(s.Apps) > 0 && time.Since(began) >= recoveryTime
			if decided && !strings.Contains(m.Shim().Output(), string(reason)) {
				return errors.Join(fmt.Errorf("%w: want %q", errWrongReason, reason), undo(heal))
			}
			return undo(heal)
		}, err
	}
}

// A throttled leader runs for throttleRun and is then stopped for throttleStop. An fsync of throttledSync is
// not slow, but the second one of each run spans a stop and so looks slow. That needs concurrent writers: the
// fsyncs of a single one can all fit into the runs.
const (
	throttleRun   = 20 * time.Millisecond
	throttleStop  = 140 * time.Millisecond
	throttledSync = 10 * time.Millisecond
)

// throttle stops the leader most of the time, as an exhausted CPU quota does.
func throttle(ctx context.Context, s *Stage) (func() error, error) {
	m, err := s.hit(ctx, leader)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(ctx)
	var throttling errgroup.Group
	throttling.Go(func() (err error) {
		for err == nil && clock.Sleep(ctx, throttleRun) {
			err = freezeEtcd(m)
			time.Sleep(throttleStop)
			err = errors.Join(err, thawEtcd(m))
		}
		return err
	})
	return func() error {
		stop()
		return throttling.Wait()
	}, nil
}
