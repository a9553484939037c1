package discovery

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/prober"
)

func TestOnlyANewFailureCausesASurvey(t *testing.T) {
	of := func(m prober.Member) prober.Snapshot { return prober.Snapshot{Members: []prober.Member{m}} }
	healthy, unhealthy := of(prober.Member{State: prober.Healthy}), of(prober.Member{State: prober.Unhealthy})
	outage := prober.Snapshot{Lost: time.Unix(1, 0)}
	for name, tt := range map[string]struct {
		before, after prober.Snapshot
		want          bool
	}{
		"an ejection":                    {healthy, unhealthy, true},
		"a new member that is unhealthy": {prober.Snapshot{}, unhealthy, true},
		"an exclusion":                   {healthy, of(prober.Member{State: prober.Excluded}), true},
		"an outage":                      {healthy, outage, true},
		"a suspicion":                    {healthy, of(prober.Member{State: prober.Suspect}), false},
		"a drain":                        {healthy, of(prober.Member{State: prober.Excluded, Draining: true}), false},
		"a known ejection":               {unhealthy, unhealthy, false},
		"a known outage":                 {outage, outage, false},
		"a recovery":                     {unhealthy, healthy, false},
	} {
		if got := hasNewFailure(&tt.before, &tt.after); got != tt.want {
			t.Errorf("%s: got %t, want %t", name, got, tt.want)
		}
	}
}

func TestSamplingWaitsAfterSlowAnswers(t *testing.T) {
	for _, tt := range []struct{ fastest, want time.Duration }{
		{2 * time.Millisecond, 100 * time.Millisecond},
		{40 * time.Millisecond, 2 * time.Second},
		{askTimeout, 5 * time.Second},
	} {
		if got := samplingDelay([]answer{{took: askTimeout}, {took: tt.fastest}}); got != tt.want {
			t.Errorf("after an answer in %v: %v, want %v", tt.fastest, got, tt.want)
		}
	}
}
