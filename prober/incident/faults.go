package incident

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/membership"
)

const (
	// minStall is the delay from which this process is reported as stalled.
	minStall = 500 * time.Millisecond
	// leaderNewsDelay is how long after an outage the name of the new leader can arrive.
	leaderNewsDelay = 3 * time.Second
)

// faults compares each view with the earlier ones.
type faults struct {
	// areMissingChecks is set while a member is suspect, or none passes.
	areMissingChecks bool

	quorum quorum
	leader leader // The latest that was known.
	// ejected has when each ejected member was ejected. usable has the members that get calls, and awaited those that were
	// usable and are excluded for a while. The keys are from [View.nameOf].
	ejected         map[string]time.Time
	usable, awaited map[string]bool
}

type leader struct {
	id          membership.ID
	description string
}

// leaderChange is the replacement of one known leader by another.
type leaderChange struct {
	from, to leader
	term     uint64
	seen     time.Time
}

// changes is what one view or success has added.
type changes struct {
	// trouble is set if calls may be delayed now: a member or this process has missed a check, or has just been left.
	trouble bool
	// serious is set for a fault that is an incident even if it costs nothing.
	serious bool
	leader  *leaderChange

	outages         []gap         // Those that have ended.
	slowSince       time.Time     // It is set when slowness has first shown.
	slow, briefGaps time.Duration // See [tally].
}

// observe takes in a view, and adds the faults of members and of this process to the tally.
func (f *faults) observe(now time.Time, v View, t *tally) (found changes) {
	if v.Stall >= minStall {
		t.stalled += v.Stall
		found.trouble = true
		f.quorum.noteShown(now) // Nothing is known about the time in which this process did not run.
	}
	f.quorum.observe(now, v, f.leader.description, &found)
	f.observeMembers(now, v, t, &found)
	f.observeLeader(now, v, t, &found)
	wereMissingChecks := f.areMissingChecks
	f.areMissingChecks = f.quorum.isLapsing() || slices.ContainsFunc(v.Members, func(m Member) bool { return m.Suspect })
	f.quorum.slowness.observe(now, v, f.areMissingChecks, &found)
	if wereMissingChecks || f.areMissingChecks || found.serious {
		found.trouble = true
	}
	return found
}

func (f *faults) observeLeader(now time.Time, v View, t *tally, found *changes) {
	if v.Leader == 0 {
		return
	}
	current := leader{id: v.Leader, description: v.describeLeader()}
	if f.leader.id != 0 && f.leader.id != current.id {
		found.leader = &leaderChange{from: f.leader, to: current, term: v.Term, seen: now}
		t.leaderChanges++
		f.quorum.onLeaderChange(now, found)
	}
	f.leader = current
}

func (f *faults) observeMembers(now time.Time, v View, t *tally, found *changes) {
	ejected := make(map[string]time.Time)
	usable, awaited := make(map[string]bool), make(map[string]bool)
	for _, m := range v.Members {
		name := v.nameOf(m)
		switch {
		case m.Ejected:
			since, wasEjected := f.ejected[name]
			ejected[name] = cmp.Or(since, now)
			found.serious = found.serious || !wasEjected
		case m.Excluded && f.usable[name]: // One that has never had calls, such as a learner, is not reported.
			t.excluded = withName(t.excluded, name)
			found.serious = true
		case m.Suspect:
			t.suspected = withName(t.suspected, name)
			usable[name] = f.usable[name]
		case m.Healthy:
			usable[name] = true
		}
		if m.ExpectedBack && (f.usable[name] || f.awaited[name]) {
			awaited[name] = true
		}
	}
	for name, since := range f.ejected {
		if _, remains := ejected[name]; !remains {
			t.addEjection(name, now.Sub(since))
		}
	}
	f.ejected, f.usable, f.awaited = ejected, usable, awaited
}

// areOngoing reports whether a fault keeps the incident from ending.
func (f *faults) areOngoing() bool {
	return len(f.ejected) > 0 || len(f.awaited) > 0 || f.quorum.isInLongLapse()
}

// addOngoing completes a copy of the tally with the faults that have not ended yet.
func (f *faults) addOngoing(now time.Time, t tally) tally {
	t.ejected = maps.Clone(t.ejected)
	for name, since := range f.ejected {
		t.addEjection(name, now.Sub(since))
	}
	for _, g := range f.quorum.undecided {
		t.briefGaps += g.length(now)
	}
	if f.quorum.isInOutage() {
		t.noQuorum += f.quorum.lapse.gap.length(now)
	} else if f.quorum.isLapsing() && !f.quorum.lapse.hasResumed {
		t.briefGaps += f.quorum.lapse.gap.length(now)
	}
	return t
}

// leaderLine gives the time without a leader only if an outage has been observed. A handover causes none.
func (f *faults) leaderLine(c leaderChange) line {
	l := line{slog.LevelInfo, leaderChanged, "etcd has a new leader", []slog.Attr{
		slog.String("old_leader", c.from.description), slog.String("new_leader", c.to.description), slog.Uint64("term", c.term),
	}}
	if o := f.quorum.lastOutage; c.seen.Sub(o.ended) < leaderNewsDelay {
		l.attrs = append(l.attrs, duration("without_leader", o.length(o.ended)))
	}
	return l
}
