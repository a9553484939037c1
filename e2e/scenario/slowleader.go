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
	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
)

// SlowLeader is what a scenario expects of shims that run with --move-slow-leader. With the zero
// value, they run without that flag.
type SlowLeader int

// These are the outcomes that a scenario can expect of --move-slow-leader.
const (
	// LeaderMoves expects that the leadership moves exactly once, no call fails, and Put latency recovers.
	LeaderMoves SlowLeader = iota + 1
	// LeaderStays expects that the leadership does not change.
	LeaderStays
)

func (sc Scenario) shimFlags(o Options) []string {
	if sc.SlowLeader == 0 {
		return sc.ShimFlags
	}
	return slices.Concat([]string{"--move-slow-leader"}, o.rootFlags(), sc.ShimFlags)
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
// workload, and verdict.RecoveryTime, to decide.
func staysBecause(reason stayReason, act Act) Act {
	return func(ctx context.Context, s *Stage) (func() error, error) {
		m, err := leader(ctx, s)
		if err != nil {
			return nil, err
		}
		began := time.Now()
		heal, err := act(ctx, s)
		return func() error {
			decided := len(s.Apps) > 0 && time.Since(began) >= verdict.RecoveryTime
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
