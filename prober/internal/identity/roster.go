package identity

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/prober/internal/finding"
)

// roster is the cluster's member list, as last fetched.
type roster struct {
	members     []membership.Member // Never changed in place.
	asOf        time.Time           // When it was requested.
	lastRequest time.Time
}

// OnMembers takes in a member list, which is empty if the call failed. It ignores one that is not that of its member's
// cluster, such as the list of proxies from etcd's grpc-proxy.
func (t *Tracker) OnMembers(i int, list membership.Roster) {
	if cluster := t.members[i].facts.cluster; list.Cluster == cluster && cluster != 0 {
		t.roster.members, t.roster.asOf = list.Members, t.roster.lastRequest
	}
}

// showsRemoval reports whether an ejected member is missing from a list that was fetched since. A member that passes is
// never taken for removed, which also readmits a replacement at the same address.
func (r *roster) showsRemoval(id membership.ID, verdict finding.Verdict) bool {
	failing := verdict.State == finding.Unhealthy && verdict.HoldDown == 0
	if !failing || id == 0 || r.asOf.Before(verdict.Ejected) {
		return false
	}
	return !slices.ContainsFunc(r.members, func(listed membership.Member) bool { return listed.ID == id })
}

// OnlyVoter returns the ID of the cluster's only voting member. It is zero if the latest member list has several, or if
// none has been fetched.
func (t *Tracker) OnlyVoter() (id membership.ID) {
	for _, listed := range t.roster.members {
		if listed.Learner {
			continue
		}
		if id != 0 {
			return 0
		}
		id = listed.ID
	}
	return id
}

// IsUnlisted reports whether the member list shows that an endpoint does not belong to the cluster.
//
// An endpoint that has never answered has only its address to go by. That says nothing if the members advertise other
// names than the endpoints have, so some member must be listed under the address of its endpoint.
func (t *Tracker) IsUnlisted(i int) bool {
	mem, list := t.members[i], t.roster.members
	if mem.facts.id != 0 {
		return len(list) > 0 && !slices.ContainsFunc(list, mem.hasID)
	}
	isListedByAddress := func(other *member) bool { return slices.ContainsFunc(list, other.hasAddress) }
	return t.anyMember(isListedByAddress) && !isListedByAddress(mem)
}

// UnlistedURLs returns the client URLs of the cluster's members that are not among the endpoints.
func (t *Tracker) UnlistedURLs() (urls []string) {
	for _, listed := range t.roster.members {
		if !t.anyMember(func(mem *member) bool { return mem.matches(listed) }) {
			urls = append(urls, listed.ClientURLs...)
		}
	}
	return urls
}

// matches compares addresses too, because the ID of a member that we have never reached is not known.
func (mem *member) matches(listed membership.Member) bool {
	return mem.hasID(listed) || mem.hasAddress(listed)
}

func (mem *member) hasID(listed membership.Member) bool { return mem.facts.id == listed.ID }

func (mem *member) hasAddress(listed membership.Member) bool {
	return slices.ContainsFunc(listed.ClientURLs, func(url string) bool { return endpoint.DialAddress(url) == mem.address })
}
