package identity

import (
	"cmp"
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

const (
	// heartbeatLag is how old the term in a good heartbeat can normally be. A shim reads it after a check has passed.
	heartbeatLag = 400 * time.Millisecond
	// termOverlap is how long two members of one cluster can seem to have different leaders. A shim vouches for a slow
	// member for that much longer, and etcd's Status names a new leader before its term.
	termOverlap = timing.ElectionTimeout
	// claimLifetime is how long a claim outlasts its member's last quorum. That is enough for an election with a split vote.
	claimLifetime = 7 * timing.ElectionTimeout / 2
)

// claim is what a member has said while it had a quorum. It ends when the member fails, because the member can come back
// as part of another cluster.
type claim struct {
	passed   time.Time     // When the member last showed a quorum. Zero if there is no claim.
	term     uint64        // Zero if it is not known.
	leader   membership.ID // Likewise.
	revision int64         // Likewise. Heartbeats leave it as it is.
	since    time.Time     // When we learned of them.
	seen     time.Time     // The latest time at which they certainly were the member's.
	named    time.Time     // The same for the leader, which a check does not name.
	standing standing
}

// standing is how a claim has compared with those of the other members.
type standing int

const (
	newcomer standing = iota
	admitted          // It has agreed with them, so a higher term is news of an election.
	outvoted          // A majority has contradicted it.
)

func (c claim) isLive() bool { return !c.passed.IsZero() }

// record takes in the answer to a question that was asked at the given time.
func (c *claim) record(now, asked time.Time, r membership.Report) {
	if !c.isLive() || r.Term == 0 || asked.Before(c.seen) {
		return
	}
	if r.Term != c.term || differ(r.Leader, c.leader) {
		c.term, c.leader, c.since = r.Term, 0, now
	}
	c.leader, c.revision, c.seen = cmp.Or(r.Leader, c.leader), cmp.Or(r.Revision, c.revision), asked
	if r.Leader != 0 {
		c.named = asked
	}
}

// renew takes in a passed check or a good heartbeat.
func (c *claim) renew(now, asked time.Time, r membership.Report) {
	c.passed = now
	c.record(now, asked, r)
}

// differ reports whether two values are both known, and unequal.
func differ[T ~uint64](a, b T) bool { return a != 0 && b != 0 && a != b }

// disagrees reports whether two members with a quorum seem to be in different clusters or under different leaders.
func (mem *member) disagrees(other *member) bool {
	a, b := mem.claim, other.claim
	if !a.isLive() || !b.isLive() {
		return false
	}
	return differ(mem.facts.cluster, other.facts.cluster) || a.disputes(b) || b.disputes(a)
}

// mayDisagree also holds for two members in different terms whose revisions were equal when they were last asked.
func (mem *member) mayDisagree(other *member) bool {
	a, b := mem.claim, other.claim
	leaderUnknown := a.leader == 0 || b.leader == 0
	return mem.disagrees(other) || leaderUnknown && differ(a.term, b.term)
}

// disputes reports whether two claims are about different leaders. If both name a leader, their terms do not matter.
// Otherwise different terms stand for different leaders, unless both claims have the same revision: a member that has
// caught up by snapshot reports its old term until the next write.
func (c claim) disputes(other claim) bool {
	switch {
	case c.leader != 0 && other.leader != 0:
		return c.leader != other.leader
	case c.leader != 0 && c.standing == outvoted:
		return true // It gets no benefit of the doubt, because the others can reach its term by an election.
	}
	sameRevision := c.revision != 0 && c.revision == other.revision
	return differ(c.term, other.term) && !sameRevision
}

// confirmedAgainst is when the member last said what sets its claim apart from another. In one term that is the leader:
// after a restore, the same term can have a new one.
func (c claim) confirmedAgainst(other claim) time.Time {
	if c.term == other.term {
		return c.named
	}
	return c.seen
}

// contradicts reports whether two members disagree in a way that no election explains. One cluster has one leader per
// term, and a quorum in one term at a time. For a newcomer one round shows that, as avoiding it costs nothing.
//
// Two members with an admitted claim must disagree for termOverlap. Comparing cluster IDs would not be enough, because
// --force-new-cluster keeps the ID. Leaders and terms show the split without the member list, and so without a login or a
// call after each election.
func (mem *member) contradicts(other *member) bool {
	a, b := mem.claim, other.claim
	// The overlap lasts from when the later claim began until the earlier of their latest confirmations. It is slightly
	// negative for the answers of a single round, which arrive after they were asked for. For example, if a has said term 2
	// from 0 s to 5 s, and b term 3 from 4.5 s to 5.2 s, both certainly had a quorum from 4.5 s to 5 s.
	aSeen, bSeen := a.confirmedAgainst(b), b.confirmedAgainst(a)
	overlap := min(aSeen.Sub(b.since), bSeen.Sub(a.since), aSeen.Sub(a.since), bSeen.Sub(b.since))
	switch {
	case !mem.disagrees(other):
		return false
	case differ(mem.facts.cluster, other.facts.cluster), a.standing == outvoted, b.standing == outvoted:
		return true
	case a.standing == admitted && b.standing == admitted:
		return overlap >= termOverlap
	}
	return overlap > -timing.Round
}

// updateClaims ends the claims of members that have failed, and admits those that agree with another member.
func (t *Tracker) updateClaims(now time.Time, round finding.Round, verdicts []finding.Verdict) {
	for i, mem := range t.members {
		c, result := &mem.claim, round.Results[i]
		ejected := verdicts[i].State == finding.Unhealthy && c.passed.Before(verdicts[i].Ejected)
		resting := result.Spared && result.Passed
		switch {
		case !c.isLive():
		case ejected, now.Sub(c.passed) > claimLifetime && !resting, !result.Passed && t.isSuperseded(mem):
			*c = claim{}
			mem.status.lastResult = time.Time{} // Only Status can show another leader in the same term.
		case t.isForeign(mem):
			c.standing = outvoted
		case t.isSeconded(mem):
			c.standing = admitted
		}
	}
}

// isSuperseded reports whether an election explains a contradiction after all, and no majority disputes that. A leader that
// hands over and stops leaves a claim that it cannot take back.
func (t *Tracker) isSuperseded(mem *member) bool {
	return t.anyMember(func(other *member) bool {
		return mem.contradicts(other) && mem.precedes(other) && !t.majorityDisagrees(other)
	})
}

// precedes reports whether a member has not repeated its claim since another showed a later term of the same cluster.
func (mem *member) precedes(other *member) bool {
	inEarlierTerm := mem.facts.cluster == other.facts.cluster && mem.claim.term < other.claim.term
	return inEarlierTerm && !mem.claim.seen.After(other.claim.since)
}

// isSeconded reports whether a member has named its term and, unless etcd refuses that, its leader, and another one agrees.
func (t *Tracker) isSeconded(mem *member) bool {
	c := mem.claim
	complete := c.term != 0 && (c.leader != 0 || mem.status.refusal != "")
	agrees := func(other *member) bool { return other != mem && other.claim.term == c.term && !mem.disagrees(other) }
	return complete && t.anyMember(agrees) && !t.majorityDisagrees(mem)
}

// namesLeader reports whether a member's claim supports the leader that we follow.
func (t *Tracker) namesLeader(mem *member) bool {
	return t.leader.isCurrent(mem.facts.cluster, mem.claim.term) && mem.claim.leader == t.leader.current.ID
}

// shareLeader completes the claims of the members that are in the leader's term, as only one of them is asked for it.
func (t *Tracker) shareLeader() {
	for _, mem := range t.members {
		if c := &mem.claim; c.standing == admitted && t.leader.isCurrent(mem.facts.cluster, c.term) {
			c.leader = cmp.Or(c.leader, t.leader.current.ID)
		}
	}
}
