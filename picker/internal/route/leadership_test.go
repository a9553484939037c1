package route

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/prober"
)

func TestLeaderChangesAreTrackedByTerm(t *testing.T) {
	var l leadership
	for i, step := range []struct {
		leader  prober.Leader
		changes bool
	}{
		{prober.Leader{ID: 1, Term: 2}, false},
		{prober.Leader{}, false},
		{prober.Leader{ID: 1, Term: 2}, false},
		{prober.Leader{}, false},
		{prober.Leader{ID: 2, Term: 3}, true},
		{prober.Leader{ID: 2, Term: 1}, true}, // restored from a backup
	} {
		now := stepTime.Add(time.Duration(i) * time.Second)
		if l = l.observe(now, &prober.Snapshot{Leader: step.leader}); l.changed.Equal(now) != step.changes || l.mayHaveChanged != l.changed {
			t.Errorf("step %d: %+v, want a change to be %v", i, l, step.changes)
		}
	}
}

func TestOutageWithoutAKnownLeaderMayHaveBeenAnElection(t *testing.T) {
	for _, tt := range []struct {
		name          string
		before, after prober.Snapshot
		want          bool
	}{
		{"the outage ends", prober.Snapshot{Lost: ago(time.Second)}, prober.Snapshot{}, true},
		{"it goes on", prober.Snapshot{Lost: ago(time.Second)}, prober.Snapshot{Lost: ago(time.Second)}, false},
		{"it was short", prober.Snapshot{Lost: ago(100 * ms)}, prober.Snapshot{}, false},
		{"the term is known", prober.Snapshot{Lost: ago(time.Second), Leader: prober.Leader{ID: 1, Term: 2}}, prober.Snapshot{}, false},
	} {
		l := leadership{}.observe(ago(ms), &tt.before).observe(stepTime, &tt.after)
		if l.mayHaveChanged.Equal(stepTime) != tt.want || !l.changed.IsZero() {
			t.Errorf("%s: %+v", tt.name, l)
		}
	}
}

func TestHandoverIsALeaderChangeWithoutAnOutage(t *testing.T) {
	first, second := prober.Leader{ID: 1, Term: 2}, prober.Leader{ID: 2, Term: 3}
	outage := ago(time.Second)
	for _, tt := range []struct {
		before, after prober.Snapshot
		want          bool
	}{
		{prober.Snapshot{Leader: first}, prober.Snapshot{Leader: second}, true},
		{prober.Snapshot{Leader: first, Lost: outage}, prober.Snapshot{Leader: second}, false},
		{prober.Snapshot{Leader: first, Lost: outage}, prober.Snapshot{Leader: second, Lost: outage}, false},
	} {
		l := leadership{}.observe(ago(ms), &tt.before).observe(stepTime, &tt.after)
		if got := l.handedOverSince(outage); got != tt.want {
			t.Errorf("%+v: handed over is %v", tt, got)
		}
	}
}
