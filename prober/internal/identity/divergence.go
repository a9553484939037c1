package identity

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// A linearizable read returns at least the revision of every response that came before it, at whichever member, and however
// much that member lags. So a check that returns less than another member had returned before it was sent shows that the two
// number their histories differently. Only checks show that: Status is not linearizable, and heartbeats have no revision.
//
// The writes between two checks can hide a small lead. So a check without such a contradiction proves nothing.

const (
	// minContradictions rules out a restore, after which the check of one member is below that of another from before.
	minContradictions = 3
	// minDivergence is for how long they have to go on. A stranger with the cluster's ID and term contradicts the members too,
	// until a routine Status call shows its other leader, see [factsAreStale].
	minDivergence = 2 * timing.Memory
	// divergenceMemory is how long a divergence is believed without a new contradiction. Those of an idle client can be two of
	// its intervals apart.
	divergenceMemory = 3 * timing.Idle
)

// reading is what a passed quorum check has returned. The zero value contradicts nothing.
type reading struct {
	cluster, member membership.ID
	term            uint64
	revision        int64
	sent, answered  time.Time
}

// isComparableTo reports whether two readings are from different members in one term of one cluster.
func (r reading) isComparableTo(other reading) bool {
	return differ(r.member, other.member) && r.cluster == other.cluster && r.term == other.term
}

// readings are the latest two of an endpoint. The checks of one round overlap, so the latest is often too late to compare.
type readings struct{ latest, previous reading }

// before returns the newest reading that was answered before the given time, or the zero value.
func (r readings) before(t time.Time) reading {
	if r.latest.answered.Before(t) {
		return r.latest
	}
	if r.previous.answered.Before(t) {
		return r.previous
	}
	return reading{}
}

// Divergence says that one member numbers the same history higher than another.
type Divergence struct {
	Ahead, Behind membership.ID
	Lead          int64 // By at least so many revisions.

	contradictions int
	since          time.Time // When the first was answered.
	seen           time.Time // When the latest contradiction was answered, or an outage last kept the next from being seen.
}

func (d Divergence) isConfirmed() bool {
	return d.contradictions >= minContradictions && d.seen.Sub(d.since) >= minDivergence
}

// divergences has an entry for each pair of members that have contradicted each other lately.
type divergences []Divergence

// compare takes in two comparable readings, of which the later was sent after the earlier was answered.
//
// A contradiction counts only if both readings are newer than the previous one, because the last reading before a restore can
// stay an endpoint's latest for long. And a divergence ends as soon as the member that was ahead is so by less than its lead,
// although its reading is the later one.
func (all divergences) compare(earlier, later reading) divergences {
	growth := later.revision - earlier.revision
	all = slices.DeleteFunc(all, func(d Divergence) bool {
		return d.Ahead == later.member && d.Behind == earlier.member && growth < d.Lead
	})
	if growth >= 0 {
		return all
	}
	i := slices.IndexFunc(all, func(d Divergence) bool { return d.Ahead == earlier.member && d.Behind == later.member })
	if i < 0 {
		return append(all, Divergence{
			Ahead: earlier.member, Behind: later.member, Lead: -growth, contradictions: 1, since: later.answered, seen: later.answered,
		})
	}
	if d := &all[i]; earlier.sent.After(d.seen) {
		d.Lead = max(d.Lead, -growth)
		d.contradictions++
		d.seen = later.answered
	}
	return all
}

// compareRevisions takes in a passed check. One that etcd has denied has no header, and so names no member.
func (t *Tracker) compareRevisions(now time.Time, mem *member, check Check) {
	r := check.Report
	later := reading{cluster: r.Cluster, member: r.Member, term: r.Term, revision: r.Revision, sent: check.Sent, answered: now}
	for _, other := range t.members {
		if earlier := other.readings.before(later.sent); other != mem && earlier.isComparableTo(later) {
			t.divergences = t.divergences.compare(earlier, later)
		}
	}
	mem.readings = readings{latest: later, previous: mem.readings.latest}
}

// ExpireDivergences is for the end of each round. It forgets the divergences that have not shown for divergenceMemory, not
// counting an outage, and those of a member that no endpoint leads to any more or that gets no calls. It forgets all while
// the endpoints lead to separate clusters, which can have one ID and term, and whose revisions differ as a matter of course.
func (t *Tracker) ExpireDivergences(now time.Time, hasQuorum bool) {
	if t.HasRivals() {
		t.divergences = nil
	}
	for i := range t.divergences {
		if d := &t.divergences[i]; d.isConfirmed() && !hasQuorum {
			d.seen = now
		}
	}
	t.divergences = slices.DeleteFunc(t.divergences, func(d Divergence) bool {
		return now.Sub(d.seen) > divergenceMemory || !t.isInUse(d.Ahead) || !t.isInUse(d.Behind)
	})
}

// isInUse reports whether an endpoint leads to a member that is excluded at most for a drain, from which it will return.
func (t *Tracker) isInUse(id membership.ID) bool {
	return t.anyMember(func(mem *member) bool {
		return mem.facts.id == id && (mem.exclusion.Cause == NotExcluded || mem.exclusion.Cause == Draining)
	})
}

// FindDivergence returns the oldest divergence that is confirmed.
func (t *Tracker) FindDivergence() (_ Divergence, found bool) {
	if i := slices.IndexFunc(t.divergences, Divergence.isConfirmed); i >= 0 {
		return t.divergences[i], true
	}
	return Divergence{}, false
}
