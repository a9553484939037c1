package prober

import (
	"fmt"
	"strings"
	"time"
)

// When the evidence conflicts, the prober follows a live majority of the endpoints. If there is none it abstains: it
// names no leader and judges no member, so that calls go round robin as with the official client.
//
// Two members with a quorum "disagree" during every leader change. They "contradict" each other if no leader change
// explains that. A "rival" contradicts a member, or is alive without a quorum in another cluster.

// These have the values that package discovery exports.
const (
	causeMixedClusters Cause = "mixed_clusters"
	causeProxy         Cause = "grpc_proxy"
)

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
func (m *machine) isMajority(matches func(*member) bool) bool {
	balance := 0
	for _, mem := range m.members {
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

func (m *machine) majorityDisagrees(mem *member) bool { return m.isMajority(mem.disagrees) }

// hasMajority reports whether a member has a quorum, and so have most endpoints without contradicting it.
func (m *machine) hasMajority(mem *member) bool {
	speaks := func(mem *member) bool { return mem.claim.isLive() && mem.facts.cluster != 0 }
	return speaks(mem) && m.isMajority(func(other *member) bool { return speaks(other) && !mem.contradicts(other) })
}

// hasRival reports whether another member, which need not have a quorum, is alive in another cluster than this one.
func (mem *member) hasRival(other *member) bool {
	if !mem.claim.isLive() || other.claim.isLive() {
		return mem.contradicts(other)
	}
	return other.identity.answered && (differ(mem.facts.cluster, other.facts.cluster) || mem.claim.standing == outvoted)
}

// isForeign reports whether a majority has shown a member to be in another cluster.
func (m *machine) isForeign(mem *member) bool {
	outvotes := func(other *member) bool { return mem.contradicts(other) && m.hasMajority(other) }
	return m.find(outvotes) != nil && !m.hasMajority(mem)
}

// speaksForCluster reports whether we believe what a member says about the leader. A learner passes no quorum check, so
// its view may be stale.
func (m *machine) speaksForCluster(mem *member) bool {
	if mem.facts.learner || m.abstains || m.isForeign(mem) {
		return false
	}
	return mem.claim.standing == admitted || !m.majorityDisagrees(mem)
}

func (m *machine) hasRivals() bool {
	return m.find(func(mem *member) bool { return m.find(mem.hasRival) != nil }) != nil
}

// findProxy returns an endpoint that balances single calls, or nil. If it is the only one, discovery reports it.
func (m *machine) findProxy(now time.Time) *member {
	return m.find(func(mem *member) bool { return len(m.members) > 1 && mem.idChanges.showProxy(now) })
}

// resolveConflicts decides whether to abstain, and gives up a leader that the majority does not have.
func (m *machine) resolveConflicts(now time.Time) {
	split := m.hasRivals() && m.find(m.hasMajority) == nil
	proxied := m.findProxy(now) != nil && !m.isMajority(func(mem *member) bool { return !mem.idChanges.showProxy(now) })
	namedLeader := func(mem *member) bool { return m.namesLeader(mem) && m.isForeign(mem) }
	if m.abstains = split || proxied; !m.abstains && m.find(namedLeader) == nil {
		return
	}
	m.leader = leaderTracker{}
	for _, mem := range m.members {
		if m.abstains && mem.health.state != Unknown {
			mem.health.reset(now)
		}
		m.onLeaderReport(now, mem, mem.claim.leader, mem.claim.term)
	}
}

// identityState is what has come of asking a member who it is.
type identityState struct {
	lastSent time.Time
	answered bool // It has answered the latest time, and has not had a quorum since.
}

// lookUpIdentities asks for what checks do not tell: the term of a member that denies them, and whether the majority of
// endpoints is alive while only a minority has a quorum.
func (m *machine) lookUpIdentities(now time.Time, passes func(*member) bool) {
	minorityPasses := m.find(passes) != nil && !m.isMajority(passes)
	for _, mem := range m.members {
		idle := now.Sub(mem.identity.lastSent)
		var due bool
		if passes(mem) {
			mem.identity.answered = false
			due = m.find(mem.mayDisagree) != nil && min(idle, now.Sub(mem.claim.seen)) >= maxRoundInterval
		} else {
			failing := now.Sub(mem.claim.passed) >= maxElectionTime-pingTimeout && mem.health.state != Suspect
			due = failing && (minorityPasses || mem.identity.answered) && idle >= statusInterval
		}
		if due && !mem.facts.learner {
			mem.identity.lastSent = now
			m.send(now, mem, request{rpc: rpcIdentify, timeout: pingTimeout})
		}
	}
}

func (m *machine) onIdentity(now time.Time, mem *member, result identityResult) {
	mem.identity.answered = result.report.Member != 0
	mem.facts.identify(result.report)
	if now.Sub(mem.claim.passed) < maxRoundInterval {
		mem.claim.record(now, mem.claim.passed, result.report)
	}
}

func (m *machine) mixedClusters() *Warning {
	if !m.hasRivals() {
		return nil
	}
	var parts []string
	for _, mem := range m.members {
		if mem.claim.isLive() {
			parts = append(parts, fmt.Sprintf("%s is in term %d of cluster %v", mem.endpoint.Address, mem.claim.term, mem.facts.cluster))
		} else if mem.identity.answered {
			parts = append(parts, fmt.Sprintf("%s has no quorum in cluster %v", mem.endpoint.Address, mem.facts.cluster))
		}
	}
	return &Warning{
		Cause:  causeMixedClusters,
		Detail: "the endpoints lead to separate clusters, so calls follow their majority, or else go round robin: " + strings.Join(parts, ", "),
		Remedy: "list the members of one cluster only; after --force-new-cluster or a rebuild, stop the other members and add them again",
	}
}

func (m *machine) proxied(now time.Time) *Warning {
	proxy := m.findProxy(now)
	if proxy == nil {
		return nil
	}
	return &Warning{
		Cause:  causeProxy,
		Detail: proxy.endpoint.Address + " answers as one member after another, so it is a proxy that can send calls to a partitioned one",
		Remedy: "connect to the members or to a TCP load balancer, or put quorumshim gateway between the proxy and the members",
	}
}
