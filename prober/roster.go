package prober

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
)

// exclusionCause is why a member should get no calls, whatever its checks say.
type exclusionCause int

const (
	notExcluded exclusionCause = iota
	excludedForeign
	excludedLearner
	excludedRemoved
	excludedCorrupt
	excludedDraining
)

type exclusion struct {
	cause exclusionCause
	since time.Time
}

func (mem *member) isExcluded() bool { return mem.exclusion.cause != notExcluded }

// isUsable reports whether calls may stay on the member.
func (mem *member) isUsable() bool { return !mem.isExcluded() && mem.health.state != Unhealthy }

// isVoter reports whether the member takes part in rounds. One that drains or is corrupt does, since it still shows that
// the cluster has a quorum.
func (mem *member) isVoter() bool {
	return mem.exclusion.cause != excludedForeign && mem.exclusion.cause != excludedLearner
}

func (mem *member) state() State {
	if mem.isExcluded() {
		return Excluded
	}
	return mem.health.state
}

// roster is the cluster's member list, as last fetched.
type roster struct {
	members     []membership.Member // Never changed in place.
	asOf        time.Time           // When it was requested.
	lastRequest time.Time
}

// update ignores a list that is not that of its member's cluster, such as the list of proxies from etcd's grpc-proxy.
func (r *roster) update(list membership.Roster, cluster membership.ID) {
	if list.Cluster == cluster && cluster != 0 {
		r.members, r.asOf = list.Members, r.lastRequest
	}
}

// showsRemoval reports whether an ejected member is missing from a list that was fetched since. A member that passes is
// never taken for removed, which also readmits a replacement at the same address.
func (r *roster) showsRemoval(mem *member) bool {
	failing := mem.health.state == Unhealthy && !mem.health.inHoldDown()
	if !failing || mem.facts.id == 0 || r.asOf.Before(mem.health.ejected) {
		return false
	}
	return !slices.ContainsFunc(r.members, func(listed membership.Member) bool { return listed.ID == mem.facts.id })
}

// unlistedURLs returns the client URLs of the cluster's members that are not among the endpoints.
func (m *machine) unlistedURLs() (urls []string) {
	for _, listed := range m.roster.members {
		if m.find(func(mem *member) bool { return mem.matches(listed) }) == nil {
			urls = append(urls, listed.ClientURLs...)
		}
	}
	return urls
}

// matches compares addresses too, because the ID of a member that we have never reached is not known.
func (mem *member) matches(listed membership.Member) bool {
	isAddress := func(url string) bool { return endpoint.DialAddress(url) == mem.endpoint.Address }
	return mem.facts.id == listed.ID || slices.ContainsFunc(listed.ClientURLs, isAddress)
}

func (m *machine) exclusionCause(mem *member) exclusionCause {
	switch {
	case m.isForeign(mem):
		return excludedForeign
	case mem.facts.learner:
		return excludedLearner
	case m.roster.showsRemoval(mem):
		return excludedRemoved
	case mem.facts.corrupt:
		return excludedCorrupt
	case mem.facts.draining:
		return excludedDraining
	}
	return notExcluded
}

// updateExclusions lets a member return without a history: a restart during a drain is no relapse.
func (m *machine) updateExclusions(now time.Time) {
	for _, mem := range m.members {
		cause := m.exclusionCause(mem)
		if cause == mem.exclusion.cause {
			continue
		}
		mem.exclusion = exclusion{cause: cause, since: now}
		if cause == notExcluded {
			mem.health.reset(now)
		}
	}
}
