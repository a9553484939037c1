package servershim

import (
	"context"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/servershim/internal/etcdmetrics"
)

// slowlyIdentified is a member whose metrics take the whole of identifyTimeout.
type slowlyIdentified struct{ fakeMember }

func (*slowlyIdentified) identify(context.Context) (etcdmetrics.Reading, error) {
	time.Sleep(identifyTimeout)
	return etcdmetrics.Reading{}, nil
}

func TestSlowMetricsDoNotMakeAMemberDistant(t *testing.T) {
	f := &slowlyIdentified{fakeMember{delay: time.Millisecond}}
	watch(t, f, func(_ *Shim, after func(time.Duration) healthsvc.State) {
		if s := after(identifyTimeout + f.delay); !s.Quorum || s.RoundTrip != f.delay || f.checks.Load() != 1 {
			t.Errorf("after %d checks: %+v", f.checks.Load(), s)
		}
		f.silent.Store(true)
		if after(leastWindow).Quorum {
			t.Errorf("the loss is not reported in %v", leastWindow)
		}
	})
}
