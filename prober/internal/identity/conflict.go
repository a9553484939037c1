package identity

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/finding"
)

// When the evidence conflicts, the prober follows a live majority of the endpoints. If there is none it abstains: it
// names no leader and judges no member, so that calls go round robin as with the official client.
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

// hasMajority reports whether a member has a quorum, and so have most endpoints without contradicting it.
func (t *Tracker) hasMajority(mem *member) bool {
	speaks := func(mem *member) bool { return mem.claim.isLive() && mem.facts.cluster != 0 }
	return speaks(mem) && t.isMajority(func(other *member) bool { return speaks(other) && !mem.contradicts(other) })
}

// hasRival reports whether another member, which need not have a quorum, is alive in another cluster than this one.
func (mem *member) hasRival(other *member) bool {
	if !mem.claim.isLive() || other.claim.isLive() {
		return mem.contradicts(other)
	}
	return other.roll.answered && (differ(mem.facts.cluster, other.facts.cluster) || mem.claim.standing == outvoted)
}

// isForeign reports whether a majority of the endpoints has a quorum in another cluster than this member, which is then
// excluded. Only live claims count, so a member has no vote after its ejection, or claimLifetime after its last quorum.
func (t *Tracker) isForeign(mem *member) bool {
	outvotes := func(other *member) bool { return mem.contradicts(other) && t.hasMajority(other) }
	return t.anyMember(outvotes) && !t.hasMajority(mem)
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
// decides whether to abstain. A client's only endpoint is left to discovery, which reports a proxy there itself.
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
// The prober abstains if the endpoints lead to several clusters and none has a majority. It also does if an endpoint is a
// proxy ([Tracker.FindProxy]), unless most endpoints are not. All members and the leader are then unknown.
func (t *Tracker) resolveConflicts(now time.Time, verdicts []finding.Verdict) {
	split := t.HasRivals() && !t.anyMember(t.hasMajority)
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
