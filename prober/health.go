package prober

import (
	"slices"
	"time"
)

// State is what the rounds have made of a member.
type State string

const (
	// Unknown is a member without a round yet, or any while no member has passed a check for
	// seconds: there is nothing to compare it with.
	Unknown State = "unknown"
	// Healthy is a member that passed the newest round.
	Healthy State = "healthy"
	// Suspect is one that missed the newest round. It is healthy again with the next it passes.
	Suspect State = "suspect"
	// Unhealthy is one that missed 4 rounds in a row which another member passed.
	Unhealthy State = "unhealthy"
	// Excluded is one that takes no part in rounds: a learner, a member that drains or was
	// removed, or one of another cluster.
	Excluded State = "excluded"
)

const (
	// missesToLeave rounds forgive a standstill of 0.4 s; one more forgives 0.1 s more and costs as much.
	missesToLeave = 4
	// A member that is unhealthy again within relapse of its return has to pass for firstHold
	// without a break, and twice as long after each further relapse, up to lastHold.
	relapse   = time.Minute
	firstHold = time.Second
	lastHold  = time.Minute
)

// verdict is one member as the judge sees it. Its zero value is Unknown.
type verdict struct {
	state    State
	since    time.Time     // since when, with the rounds that it missed on the way to Unhealthy
	missed   int           // rounds in a row that another member passed
	hold     time.Duration // how long it has to pass until it is healthy again
	passing  time.Time     // the first pass without a break since it became unhealthy
	returned time.Time     // when it was last unhealthy no more
}

// judge takes in one round: passed tells who passed the check that all members were given at
// the same moment. A round that nobody passed counts for nobody, so that an election, an
// overload, a pause of this process or a single endpoint need no rule of their own.
func judge(now time.Time, members []*verdict, passed []bool) {
	if !slices.Contains(passed, true) {
		return
	}
	usable := false
	for i, m := range members {
		usable = usable || passed[i] && m.state != Unhealthy
	}
	for i, m := range members {
		if passed[i] {
			m.pass(now, usable)
		} else {
			m.miss(now)
		}
	}
}

// pass makes a member healthy, at once where no other one is usable.
func (m *verdict) pass(now time.Time, othersUsable bool) {
	m.missed = 0
	if m.state == Unhealthy {
		if m.passing.IsZero() {
			m.passing = now
		}
		if othersUsable && now.Sub(m.passing) < m.hold {
			return
		}
		m.returned = now
	}
	m.become(Healthy, now)
}

func (m *verdict) miss(now time.Time) {
	m.missed++
	m.passing = time.Time{}
	switch {
	case m.state == Unhealthy:
	case m.missed < missesToLeave:
		m.become(Suspect, now)
	default:
		if m.returned.IsZero() || now.Sub(m.returned) > relapse {
			m.hold = 0
		} else {
			m.hold = min(max(2*m.hold, firstHold), lastHold)
		}
		m.state = Unhealthy // since the first of these misses
	}
}

func (m *verdict) become(s State, now time.Time) {
	if m.state != s {
		m.state, m.since = s, now
	}
}
