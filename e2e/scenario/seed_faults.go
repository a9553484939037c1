package scenario

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/draw"
)

const (
	faultGap = 500 * time.Millisecond

	// crashStall precedes a crash, so that both applications have calls in flight at the member.
	crashStall = 300 * time.Millisecond
)

// drawnFaults injects and heals the plan's faults, one after another.
func drawnFaults(p draw.Plan) Act {
	return func(ctx context.Context, s *Stage) (func() error, error) {
		var gap time.Duration
		for _, f := range p.Faults {
			for _, act := range s.actsOf(f.Kind, p.RTT) {
				clock.Sleep(ctx, gap)
				gap = faultGap
				if heal, err := repeat(1, act, f.For, 0)(ctx, s); err != nil {
					return heal, fmt.Errorf("%s: %w", f.Kind, err)
				}
			}
		}
		return nil, nil
	}
}

func (s *Stage) actsOf(kind draw.Kind, rtt time.Duration) (acts []Act) {
	switch kind {
	case draw.Stall:
		return []Act{freeze(failing(s.aimed))}
	case draw.StallInTurn:
		// The target comes last, so that a client that avoids the others depends on it.
		for _, m := range slices.Backward(s.aimedFirst(s.Cluster.Members())) {
			acts = append(acts, freeze(failing(m)))
		}
		return acts
	case draw.StallAll:
		return []Act{every(freezeEtcd, thawEtcd)}
	case draw.NetworkGone:
		return []Act{networkGone(rtt)}
	case draw.Drain:
		return []Act{drain(aimed)}
	case draw.LeaderMove:
		return []Act{transfer}
	case draw.Partition:
		return []Act{cut(failing(s.aimed))}
	case draw.Restart:
		return []Act{crash}
	}
	panic("no act for the fault: " + kind)
}

func aimed(_ context.Context, s *Stage) (*cluster.Member, error) { return s.aimed, nil }

// failing targets a member, and notes whether it leads at that moment.
func failing(m *cluster.Member) Target {
	return func(ctx context.Context, s *Stage) (*cluster.Member, error) {
		current, err := leader(ctx, s)
		s.exposure.leaderFailed = s.exposure.leaderFailed || current == m
		return m, err
	}
}

func crash(ctx context.Context, s *Stage) (func() error, error) {
	if _, err := freeze(failing(s.aimed))(ctx, s); err != nil {
		return nil, err
	}
	clock.Sleep(ctx, crashStall)
	start, err := kill(aimed)(ctx, s)
	return func() error { return errors.Join(undo(start), s.aimed.Ready(ctx)) }, err
}

func networkGone(rtt time.Duration) Act {
	return func(ctx context.Context, s *Stage) (func() error, error) {
		began := time.Now()
		_, err := clients(nil, drop)(ctx, s)
		return func() error {
			err := s.setRTT(ctx, rtt)
			if s.options.Hosts {
				s.exposure.packetsDropped = append(s.exposure.packetsDropped, period{began, time.Now()})
			}
			return err
		}, err
	}
}

func (s *Stage) setRTT(ctx context.Context, rtt time.Duration) error {
	if !Delays.isMet(s.options) {
		rtt = 0
	}
	_, err := clients(nil, cluster.Fault{Delay: rtt / 2})(ctx, s)
	return err
}
