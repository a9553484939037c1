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
