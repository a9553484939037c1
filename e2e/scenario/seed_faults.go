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
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
)

const (
	faultGap = 500 * time.Millisecond

	// crashStall precedes a crash, so that both applications have calls in flight at the member.
	crashStall = 300 * time.Millisecond
)

// drawnFaults is the act of a seed for whoever has only a [Stage].
func drawnFaults(p draw.Plan) Act {
	return func(ctx context.Context, s *Stage) (func() error, error) {
		return (&run{Stage: s, scenario: Scenario{plan: &p}}).injectDrawnFaults(ctx, s)
	}
}

// injectDrawnFaults injects and heals the plan's faults, one after another.
func (r *run) injectDrawnFaults(ctx context.Context, _ *Stage) (func() error, error) {
	plan := r.scenario.plan
	var gap time.Duration
	for _, f := range plan.Faults {
		r.rest(ctx, f.Rest, f.AtRest)
		if f.AtRest && f.Rest == 0 {
			gap = max(gap, faultGap) // The workers finish their turns. Otherwise chance decides which application still has a call.
		}
		for _, act := range r.actsOf(f.Kind, plan.RTT) {
			clock.Sleep(ctx, gap)
			gap = plan.Timers.Scale(faultGap)
			if heal, err := r.inject(ctx, f, act); err != nil {
				return heal, fmt.Errorf("%s: %w", f.Kind, err)
			}
		}
	}
	r.rest(ctx, plan.FinalRest, false)
	return nil, nil
}

// inject records an incident. It returns what is still to be healed after an error.
func (r *run) inject(ctx context.Context, f draw.Fault, act Act) (func() error, error) {
	r.note("fault: " + r.scenario.plan.Describe(f.Kind))
	began, earlier := time.Now(), len(r.hits)
	r.hitLeader = false
	if heal, err := repeat(1, act, f.For, 0)(ctx, r.Stage); err != nil {
		return heal, err
	}
	happened := verdict.Incident{Kind: f.Kind, HitLeader: r.hitLeader, Period: habit.Period{From: began, To: time.Now()}}
	for _, m := range r.hits[earlier:] {
		happened.Members = append(happened.Members, m.ID())
	}
	r.facts.Incidents = append(r.facts.Incidents, happened)
	return nil, r.setLag() // A partition has replaced it.
}

func (r *run) actsOf(kind draw.Kind, rtt time.Duration) (acts []Act) {
	switch kind {
	case draw.Stall:
		return []Act{freeze(failing(r.aimed))}
	case draw.StallInTurn:
		// The target comes last, so that a client that avoids the others depends on it.
		for _, m := range slices.Backward(r.aimedFirst(r.Cluster.Members())) {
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
		return []Act{cut(failing(r.aimed))}
	case draw.Restart:
		return []Act{crash}
	}
	return r.eventActs(kind)
}

func aimed(_ context.Context, s *Stage) (*cluster.Member, error) { return s.aimed, nil }

// failing targets a member, and notes whether it leads at that moment.
func failing(m *cluster.Member) Target {
	return func(ctx context.Context, s *Stage) (*cluster.Member, error) {
		current, err := leader(ctx, s)
		s.hitLeader = s.hitLeader || current == m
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
		_, err := clients(nil, drop)(ctx, s)
		return func() error { return s.setRTT(ctx, rtt) }, err
	}
}

func (s *Stage) setRTT(ctx context.Context, rtt time.Duration) error {
	if !Delays.isMet(s.options) {
		rtt = 0
	}
	_, err := clients(nil, cluster.Fault{Delay: rtt / 2})(ctx, s)
	return err
}
