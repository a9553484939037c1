package servershim

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/servershim/internal/etcdmetrics"
)

// slowlyIdentified is a member whose metrics take the whole of identifyTimeout.
type slowlyIdentified struct{ fakeMember }

func (*slowlyIdentified) identify(ctx context.Context, _ membership.ID) etcdmetrics.Reading {
	<-ctx.Done()
	return etcdmetrics.Reading{}
}

// busyLearner needs longer for its metrics than a quorum check may take.
type busyLearner struct {
	fakeLearner
	scrapes atomic.Int32
}

func (f *busyLearner) identify(ctx context.Context, _ membership.ID) etcdmetrics.Reading {
	f.scrapes.Add(1)
	select {
	case <-ctx.Done():
		return etcdmetrics.Reading{}
	case <-time.After(defaultElectionTimeout * 3 / 2):
		return etcdmetrics.Reading{Learner: true}
	}
}

func TestBusyLearnerIsIdentifiedOnceAndNotChecked(t *testing.T) {
	f := &busyLearner{}
	watch(t, f, func(_ *Shim, after func(time.Duration) healthsvc.State) {
		if s := after(10 * time.Second); !s.Learner || f.refusals.Load() != 0 || f.scrapes.Load() != 1 {
			t.Errorf("after %d refused calls and %d scrapes: %+v", f.refusals.Load(), f.scrapes.Load(), s)
		}
	})
}

func TestSlowMetricsDoNotMakeAMemberDistant(t *testing.T) {
	f := &slowlyIdentified{fakeMember{delay: time.Millisecond}}
	watch(t, f, func(_ *Shim, after func(time.Duration) healthsvc.State) {
		if s := after(f.delay + identifyTimeout + f.delay); !s.Quorum || s.RoundTrip != f.delay || f.checks.Load() != 1 {
			t.Errorf("after %d checks: %+v", f.checks.Load(), s)
		}
		f.silent.Store(true)
		if after(leastWindow).Quorum {
			t.Errorf("the loss is not reported in %v", leastWindow)
		}
	})
}
