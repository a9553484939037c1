package incident

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

const (
	// minOutage is how long all members have to go on missing their checks, after the first such round, for that to be an
	// incident. A single round is missed whenever the cluster or this process is busy for a moment.
	minOutage = 500 * time.Millisecond
	// minOutageAtStart applies before the first quorum, when connecting and logging in can take seconds.
	minOutageAtStart = 5 * time.Second
	// pingTimeout is that of the prober.
	pingTimeout = timing.Ping
	// minStall is the delay from which this process is reported as stalled.
	minStall = 500 * time.Millisecond
	// leaderNewsDelay is how long after an outage the name of the new leader can arrive.
	leaderNewsDelay = 3 * time.Second
)

// faults compares each view with the earlier ones.
type faults struct {
	hadQuorum bool
	// areMissingChecks is set while a member is suspect, or none passes.
	areMissingChecks bool

	outage outage // The current or latest one.
	leader leader // The latest that was known.
	// ejected has when each ejected member was ejected, and usable has the members that get calls. The keys are from
	// [View.nameOf].
	ejected map[string]time.Time
	usable  map[string]bool
}

// outage is a time in which no member has passed a check.
type outage struct {
	lost    time.Time // When one last passed.
	noticed time.Time
	ended   time.Time // Zero while it lasts.
	isLong  bool      // It has lasted for long enough to be an incident.
	leader  string    // The leader at its beginning, if that was known.
	// pings has the result of each member's first ping. A later one may already show the recovery.
	pings map[string]ping
}

type ping struct {
	answered bool
	seen     time.Time // When it first had a result. A ping that is overdue can still be answered within pingTimeout.
}

func (o *outage) notePing(now time.Time, name string, m Member) {
	switch first, isKnown := o.pings[name]; {
	case !isKnown && (m.AnswersPings || m.IgnoresPings):
		o.pings[name] = ping{answered: m.AnswersPings, seen: now}
	case isKnown && m.AnswersPings && now.Sub(first.seen) < pingTimeout:
		o.pings[name] = ping{answered: true, seen: first.seen}
	}
}

func (o outage) isOngoing() bool { return !o.lost.IsZero() && o.ended.IsZero() }

// length is how long the outage has lasted by now.
func (o outage) length(now time.Time) time.Duration { return cmp.Or(o.ended, now).Sub(o.lost) }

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

// changes is what one view has added.
type changes struct {
	// trouble is set if calls may be delayed now: a member or this process has missed a check, or has just been left.
	trouble bool
	// serious is set for a fault that is an incident even if it costs nothing.
	serious     bool
	endedOutage bool
	leader      *leaderChange
}

// observe takes in a view, and adds the faults that it shows to the tally.
func (f *faults) observe(now time.Time, v View, t *tally) (found changes) {
	wereMissingChecks := f.areMissingChecks
	f.observeQuorum(now, v, t, &found)
	f.observeMembers(now, v, t, &found)
	f.areMissingChecks = f.lacksQuorum() || slices.ContainsFunc(v.Members, func(m Member) bool { return m.Suspect })
	found.trouble = wereMissingChecks || f.areMissingChecks || found.serious
	if v.Stall >= minStall {
		t.stalled += v.Stall
		found.trouble = true
	}
	if v.Leader != 0 {
		current := leader{id: v.Leader, description: v.describeLeader()}
		if f.leader.id != 0 && f.leader.id != current.id {
			found.leader = &leaderChange{from: f.leader, to: current, term: v.Term, seen: now}
			t.leaderChanges++
		}
		f.leader = current
	}
	return found
}

func (f *faults) observeQuorum(now time.Time, v View, t *tally, found *changes) {
	o := &f.outage
	if v.Lost.IsZero() {
		if f.lacksQuorum() {
			t.noQuorum += o.length(now)
		}
		if o.isOngoing() {
			o.ended, found.endedOutage = now, o.isLong
		}
		f.hadQuorum = true
		return
	}
	if !o.isOngoing() {
		*o = outage{lost: v.Lost, noticed: now, leader: f.leader.description, pings: make(map[string]ping)}
	}
	for _, m := range v.Members {
		o.notePing(now, v.nameOf(m), m)
	}
	threshold := minOutageAtStart
	if f.hadQuorum {
		threshold = minOutage
	}
	found.serious = !o.isLong && now.Sub(o.noticed) >= threshold
	o.isLong = o.isLong || found.serious
}

// lacksQuorum reports whether no member passes its checks, unless that is only because the checks have just begun.
func (f *faults) lacksQuorum() bool { return f.outage.isOngoing() && (f.hadQuorum || f.outage.isLong) }

func (f *faults) observeMembers(now time.Time, v View, t *tally, found *changes) {
	ejected, usable := make(map[string]time.Time), make(map[string]bool)
	for _, m := range v.Members {
		switch name := v.nameOf(m); {
		case m.Ejected:
			since, wasEjected := f.ejected[name]
			ejected[name], found.serious = cmp.Or(since, now), found.serious || !wasEjected
		case m.Excluded && f.usable[name]: // One that has never had calls, such as a learner, is not reported.
			t.excluded = withName(t.excluded, name)
			found.serious = true
		case m.Suspect:
			t.suspected = withName(t.suspected, name)
			usable[name] = f.usable[name]
		case m.Healthy:
			usable[name] = true
		}
	}
	for name, since := range f.ejected {
		if _, remains := ejected[name]; !remains {
			t.addEjection(name, now.Sub(since))
		}
	}
	f.ejected, f.usable = ejected, usable
}

// areOngoing reports whether a fault keeps the incident from ending.
func (f *faults) areOngoing() bool { return len(f.ejected) > 0 || f.isInLongOutage() }

func (f *faults) isInLongOutage() bool { return f.outage.isOngoing() && f.outage.isLong }

// addOngoing completes a copy of the tally with the faults that have not ended yet.
func (f *faults) addOngoing(now time.Time, t tally) tally {
	t.ejected = maps.Clone(t.ejected)
	for name, since := range f.ejected {
		t.addEjection(name, now.Sub(since))
	}
	if f.lacksQuorum() {
		t.noQuorum += f.outage.length(now)
	}
	return t
}

// outageLine describes the outage that has just ended. It names no cause, because a partition, a hanging disk and an
// overload look alike from here.
func (f *faults) outageLine() line {
	o := f.outage
	l := line{slog.LevelWarn, "an outage has ended, in which no etcd member passed a quorum check", []slog.Attr{duration("for", o.length(o.ended))}}
	if len(o.pings) > 0 {
		l.attrs = append(l.attrs, slog.String("answered_pings", o.members(true)), slog.String("silent", o.members(false)))
	}
	if o.leader != "" {
		l.attrs = append(l.attrs, slog.String("leader_before", o.leader))
	}
	return l
}

// members lists those that have answered their ping, or those that have not.
func (o outage) members(answered bool) string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(o.pings)), func(name string) bool { return o.pings[name].answered != answered })
	return cmp.Or(strings.Join(names, ", "), "none")
}

// leaderLine gives the time without a leader only if an outage has been observed. A handover causes none.
func (f *faults) leaderLine(c leaderChange) line {
	l := line{slog.LevelInfo, "etcd has a new leader", []slog.Attr{
		slog.String("old_leader", c.from.description), slog.String("new_leader", c.to.description), slog.Uint64("term", c.term),
	}}
	if o := f.outage; o.isLong && c.seen.Sub(o.ended) < leaderNewsDelay {
		l.attrs = append(l.attrs, duration("without_leader", o.length(o.ended)))
	}
	return l
}
