package verdict

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/judge"
)

// This file says which writes the loss of the leader may fail, in named scenarios and in seeds.

const (
	// checkedWithin is how long after the leader's last answer a write can be sent to it without a check. The check is
	// left out at an RTT of checkedBelowRTT or more.
	checkedWithin, checkedBelowRTT = 110 * time.Millisecond, 20 * time.Millisecond
	// beatInterval is the time between the writes by which the harness sees an outage.
	beatInterval = 100 * time.Millisecond
)

// electionTime is how long after a short fault of the leader its successor can still be unknown.
func (f Facts) electionTime() time.Duration { return f.Plan.Timers.Scale(2 * time.Second) }

// mayHaveReachedLostLeader reports whether a call was in flight when the leader was lost, or began before the client
// could know.
func (t trial) mayHaveReachedLostLeader(l loss.Loss) bool {
	window := checkedWithin
	if isChecked := !t.Relay && t.Plan.Trip() < checkedBelowRTT; !isChecked {
		window = Patience
	}
	return t.during(l, hitLeader, t.electionTime()) && slices.ContainsFunc(t.lossesOfLeader(), func(lost habit.Period) bool {
		return habit.Period{From: lost.From, To: lost.To.Add(window + t.Plan.Trip())}.Overlaps(l.Begin, l.End)
	})
}

// lossesOfLeader returns a period for each time that the leader was lost, within which that has happened. The beats
// also show the repetitions of a fault, but only to within their interval.
func (t trial) lossesOfLeader() (all []habit.Period) {
	for _, i := range t.Incidents {
		if i.HitLeader {
			all = append(all, habit.Period{From: i.From, To: i.From})
		}
	}
	for _, outage := range judge.Leaderless(t.play) {
		began := habit.Period{From: outage[0], To: outage[0].Add(beatInterval)}
		isKnown := func(i Incident) bool { return i.HitLeader && began.Overlaps(i.From, i.From) }
		if !t.Simulated || !slices.ContainsFunc(t.Incidents, isKnown) { // On real processes, a fault takes time to apply.
			all = append(all, began)
		}
	}
	return all
}
