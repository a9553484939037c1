package identity

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/internal/finding"
)

// When the evidence conflicts, the prober follows a live majority of the endpoints, and stays with that cluster for as long
// as it has a quorum. Otherwise it abstains: it names no leader and judges no member, so that calls go round robin as
// with the official client.
//
// Two members with a quorum "disagree" during every leader change. They "contradict" each other if no leader change
// explains that. A "rival" contradicts a member, or is alive without a quorum in another cluster.

// An endpoint balances single calls if its member changes proxyChanges times, with less than proxyWindow in between.
const (
	proxyChanges = 3
	proxyWindow  = 30 * time.Second
)

// idChanges counts how often another member has answered at an endpoint.
type idChanges struct {
	count  int
	latest time.Time
}

func (c *idChanges) add(now time.Time) {
	if now.Sub(c.latest) >= proxyWindow {
		c.count = 0
	}
	c.count, c.latest = c.count+1, now
}

func (c idChanges) showProxy(now time.Time) bool {
	return c.count >= proxyChanges && now.Sub(c.latest) < proxyWindow
}

// isMajority reports whether more than half of the endpoints match. Learners have no say.
func (t *Tracker) isMajority(matches func(*member) bool) bool {
	balance := 0
	for _, mem := range t.members {
		switch {
		case mem.facts.learner:
		case matches(mem):
			balance++
		default:
			balance--
		}
	}
	return balance > 0
}

func (t *Tracker) majorityDisagrees(mem *member) bool { return t.isMajority(mem.disagrees) }

// hasMajority reports whether a member has a quorum, and so have most members at the endpoints without contradicting it.
// A member counts once, however many endpoints lead to it.
func (t *Tracker) hasMajority(mem *member) bool {
	speaks := func(mem *member) bool { return mem.claim.isLive() && mem.facts.cluster != 0 }
	balance := 0
	for i, other := range t.members {
		switch {
		case other.facts.learner, slices.ContainsFunc(t.members[:i], other.isSameAs):
		case speaks(other) && !mem.contradicts(other):
			balance++
		default:
			balance--
		}
	}
	return speaks(mem) && balance > 0
}

// isSameAs reports whether two endpoints lead to one member with a quorum. Two installations can have the same IDs.
func (mem *member) isSameAs(other *member) bool {
	sameIDs := mem.facts.id != 0 && mem.facts.id == other.facts.id
	bothLive := mem.claim.isLive() && other.claim.isLive()
	return sameIDs && bothLive && !mem.contradicts(other)
}

// side is where an endpoint stood when a majority last decided. Unlike a claim, it outlasts an election or a restart.
type side struct {
	cluster membership.ID // The side no longer applies when the endpoint leads to another cluster.
	won     bool
}

func (mem *member) hasWon() bool  { return mem.side == side{cluster: mem.facts.cluster, won: true} }
func (mem *member) hasLost() bool { return mem.side == side{cluster: mem.facts.cluster, won: false} }

func (t *Tracker) updateSides() {
	for _, mem := range t.members {
		if won := t.hasMajority(mem); won || t.isForeign(mem) {
			mem.side = side{cluster: mem.facts.cluster, won: won}
		}
	}
}

// prevails reports whether we follow a member's cluster. It has the majority, or else it was the last to have it, still has a
// quorum, and is contradicted only by members that have lost to it. So the loss of one of our members readmits no stranger.
func (t *Tracker) prevails(mem *member) bool {
	if t.anyMember(t.hasMajority) {
		return t.hasMajority(mem)
	}
	isNewRival := func(other *member) bool { return mem.contradicts(other) && !t.hasLostTo(other, mem) }
	return mem.claim.isLive() && mem.hasWon() && !t.anyMember(isNewRival)
}

// hasLostTo reports whether a majority has decided against a rival or, if its ID tells it apart, against its whole cluster.
func (t *Tracker) hasLostTo(rival, winner *member) bool {
	inLosingCluster := t.anyMember(func(mem *member) bool { return mem.side == side{cluster: rival.facts.cluster, won: false} })
	return rival.hasLost() || inLosingCluster && differ(rival.facts.cluster, winner.facts.cluster)
}

// hasRival reports whether another member, which need not have a quorum, is alive in another cluster than this one.
func (mem *member) hasRival(other *member) bool {
	if !mem.claim.isLive() || other.claim.isLive() {
		return mem.contradicts(other)
	}
	return other.roll.answered && (differ(mem.facts.cluster, other.facts.cluster) || mem.claim.standing == outvoted)
}

// isForeign reports whether a member is the rival of a cluster that prevails, and so is excluded. Only live claims count, so
// a member has no vote after its ejection, or claimLifetime after its last quorum.
func (t *Tracker) isForeign(mem *member) bool {
	outvotes := func(other *member) bool { return other.hasRival(mem) && t.prevails(other) }
	return t.anyMember(outvotes) && !t.prevails(mem)
}

// speaksForCluster reports whether we believe what a member says about the leader. A learner passes no quorum check, so
// its view may be stale.
func (t *Tracker) speaksForCluster(mem *member) bool {
	if mem.facts.learner || t.abstains || t.isForeign(mem) {
		return false
	}
	return mem.claim.standing == admitted || !t.majorityDisagrees(mem)
}

// HasRivals reports whether the endpoints lead to separate clusters.
func (t *Tracker) HasRivals() bool {
	return t.anyMember(func(mem *member) bool { return t.anyMember(mem.hasRival) })
}

// Abstains reports whether the evidence conflicts, and there is no majority to follow.
func (t *Tracker) Abstains() bool { return t.abstains }

// HasConflict reports whether there is a disagreement, which may yet turn out to be a leader change.
func (t *Tracker) HasConflict() bool {
	return t.abstains || t.anyMember(func(mem *member) bool { return t.anyMember(mem.disagrees) })
}

// AgreeingMajority returns the members that have passed and disagree with no other, if they are a majority.
func (t *Tracker) AgreeingMajority(passed func(i int) bool) (majority []int) {
	for i, mem := range t.members {
		if passed(i) && !t.anyMember(mem.disagrees) {
			majority = append(majority, i)
		}
	}
	if !t.isMajority(func(mem *member) bool { return slices.Contains(majority, slices.Index(t.members, mem)) }) {
		return nil
	}
	return majority
}

// FindProxy returns the address of an endpoint that balances single calls: its member has changed proxyChanges times, each
// within proxyWindow of the last, and the latest change is as recent. That causes a warning, and [Tracker.resolveConflicts]
// decides whether to abstain. A client's only endpoint is left to discovery, which reports a proxy there itself. A check
// through a proxy says nothing about the member that gets the next call.
func (t *Tracker) FindProxy(now time.Time) (address string, found bool) {
	for _, mem := range t.members {
		if len(t.members) > 1 && mem.idChanges.showProxy(now) {
			return mem.address, true
		}
	}
	return "", false
}

// resolveConflicts decides whether to abstain, and gives up a leader that the majority does not have.
//
// The prober abstains if the endpoints lead to several clusters and none prevails. It also does if an endpoint is a
// proxy ([Tracker.FindProxy]), unless most endpoints are not. All members and the leader are then unknown.
func (t *Tracker) resolveConflicts(now time.Time, verdicts []finding.Verdict) {
	split := t.HasRivals() && !t.anyMember(t.prevails)
	_, hasProxy := t.FindProxy(now)
	proxied := hasProxy && !t.isMajority(func(mem *member) bool { return !mem.idChanges.showProxy(now) })
	namedLeader := func(mem *member) bool { return t.namesLeader(mem) && t.isForeign(mem) }
	if t.abstains = split || proxied; !t.abstains && !t.anyMember(namedLeader) {
		return
	}
	t.leader = leaderTracker{}
	for i, mem := range t.members {
		if t.abstains && verdicts[i].State != finding.Unknown {
			t.news.Forget = append(t.news.Forget, i)
		}
		t.onLeaderReport(now, mem, verdicts[i], mem.claim.leader, mem.claim.term)
	}
}
