package servershim

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/servershim/internal/etcdmetrics"
)

type fakeLearner struct {
	fakeMember
	noMetrics, needsLogin bool
	metricsOf             membership.ID
	promoted              atomic.Bool
	refusals, reads       atomic.Int32
}

func (f *fakeLearner) CheckQuorum(ctx context.Context) (membership.Report, error) {
	if f.promoted.Load() {
		return f.fakeMember.CheckQuorum(ctx)
	}
	f.refusals.Add(1)
	return membership.Report{Learner: true}, rpctypes.ErrGRPCNotSupportedForLearner
}

func (f *fakeLearner) CheckRead(ctx context.Context) (membership.Report, error) {
	if f.needsLogin {
		f.refusals.Add(1)
		return membership.Report{}, nil
	}
	f.reads.Add(1)
	return f.fakeMember.CheckRead(ctx)
}

func (f *fakeLearner) ReadMetrics(context.Context) (etcdmetrics.Reading, error) {
	if f.noMetrics {
		return etcdmetrics.Reading{}, errors.New("404 Not Found")
	}
	return etcdmetrics.Reading{Member: f.metricsOf, Learner: !f.promoted.Load()}, nil
}

func TestLearnerGetsNoCallsThatItRefuses(t *testing.T) {
	for _, f := range []*fakeLearner{{}, {needsLogin: true}} {
		watch(t, f, func(_ *Shim, after func(time.Duration) healthsvc.State) {
			after(50 * time.Millisecond)
			f.refusals.Store(0)
			if s := after(time.Minute); !s.Learner || s.Serving || !s.Read || f.refusals.Load() != 0 {
				t.Errorf("%d refused calls, state %+v", f.refusals.Load(), s)
			}
			f.promoted.Store(true)
			if s := after(2100 * time.Millisecond); s.Learner || !s.Serving {
				t.Errorf("after the promotion: %+v", s)
			}
		})
	}
}

func TestLearnerWithoutItsMetricsIsRarelyChecked(t *testing.T) {
	for _, f := range []*fakeLearner{{noMetrics: true}, {metricsOf: 99}} {
		watch(t, f, func(shim *Shim, after func(time.Duration) healthsvc.State) {
			after(5 * time.Minute)
			if refusals, reads := f.refusals.Load(), f.reads.Load(); 100*refusals >= reads {
				t.Errorf("%d refused calls and %d others, want under 1 %%", refusals, reads)
			}
			if w := shim.warnings.list(); len(w) != 1 || w[0].Cause != healthsvc.CauseNoMetrics {
				t.Errorf("warnings: %v", w)
			}
			f.promoted.Store(true)
			if s := after(maxLearnerInterval); !s.Serving {
				t.Errorf("after the promotion: %+v", s)
			}
		})
	}
}

func TestDistantMemberIsCheckedLessOften(t *testing.T) {
	for roundTrip, perSecond := range map[time.Duration]int32{40 * time.Millisecond: 10, 60 * time.Millisecond: 2, 120 * time.Millisecond: 2} {
		f := &fakeMember{delay: roundTrip}
		watch(t, f, func(_ *Shim, after func(time.Duration) healthsvc.State) {
			after(3 * time.Second)
			f.checks.Store(0)
			for range 500 {
				if !after(10 * time.Millisecond).Quorum {
					t.Fatalf("%v away: no quorum between two checks", roundTrip)
				}
			}
			if got := f.checks.Load(); got != 5*perSecond {
				t.Errorf("%v away: %d checks in 5 s, want %d", roundTrip, got, 5*perSecond)
			}
			f.silent.Store(true)
			if after(800 * time.Millisecond).Quorum {
				t.Errorf("%v away: the loss is not reported in 0.8 s", roundTrip)
			}
		})
	}
}
