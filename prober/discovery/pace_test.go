package discovery

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/membership"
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

func TestSurveysOfAListAreSpreadAfterSlowAnswers(t *testing.T) {
	for took, limit := range map[time.Duration]time.Duration{
		0: 0, 2 * time.Millisecond: 100 * time.Millisecond, 40 * time.Millisecond: 2 * time.Second, time.Hour: time.Minute,
	} {
		shortest, longest := limit, time.Duration(0)
		for range 1000 {
			delay := listDelay(took, longPatience)
			shortest, longest = min(shortest, delay), max(longest, delay)
		}
		if shortest > limit/10 || longest < limit*9/10 || longest > limit {
			t.Errorf("after answers in %v: %v to %v, want all of the time up to %v", took, shortest, longest, limit)
		}
	}
}

func TestOnlyAListThatSeemsToBeOfMembersWaitsLong(t *testing.T) {
	for _, tt := range []struct {
		members []membership.ID
		want    time.Duration
	}{
		{[]membership.ID{1, 2, 3}, longPatience},
		{[]membership.ID{1, 0, 0}, longPatience},
		{[]membership.ID{1, 2, 1}, shortPatience},
		{[]membership.ID{1, 2}, shortPatience},
		{nil, shortPatience},
	} {
		var s prober.Snapshot
		for _, id := range tt.members {
			s.Members = append(s.Members, prober.Member{ID: id})
		}
		if got := patience(&s); got != tt.want {
			t.Errorf("with the members %v: %v, want %v", tt.members, got, tt.want)
		}
	}
}
