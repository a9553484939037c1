package discovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/prober"
)

// The causes of the warnings in a [Result]. One that a restart of members can explain is reported after it has lasted for 40 s.
const (
	// CauseSingleEndpoint means that there is one endpoint, and that only one member answers there or discovery is
	// [Off]. There is thus no member to fail over to. List every member, or use the mode [Always]
	// (client.WithDiscovery). A prober also reports it if all endpoints but one fail, and are not in the member list.
	CauseSingleEndpoint prober.Cause = "single_endpoint"
	// CauseSingleMember means that the cluster has only one voting member, so there is no member to fail over to. Run
	// three or five members.
	CauseSingleMember prober.Cause = "single_member"
	// CauseMembersUnreachable means that fewer than two members can be reached individually, as behind a load balancer
	// with session affinity. A client also reports it if a load balancer gives it no connection to one healthy member.
	// Turn the affinity off, or use the mode [Always] and make the members' advertised client URLs reachable.
	CauseMembersUnreachable prober.Cause = "members_unreachable"
	// CauseMixedClusters means that the endpoints lead to more than one cluster. A prober also reports it if members
	// with the same cluster ID have quorums under different leaders. List the endpoints of only one cluster.
	CauseMixedClusters prober.Cause = "mixed_clusters"
	// CauseProxy means that an endpoint is a gRPC proxy, such as etcd's grpc-proxy. The proxy chooses the member for
	// each call, and may choose a partitioned one. Connect to the members directly or through a TCP load balancer.
	// Any other server that answers without a member ID, such as kine, has this cause too.
	CauseProxy prober.Cause = "grpc_proxy"
	// CauseDiscoveryFailed means that the members could not be found, because the endpoint does not answer or denies
	// the MemberList call. Discovery keeps retrying. Check the address, the TLS settings and the credentials.
	CauseDiscoveryFailed prober.Cause = "discovery_failed"
)

const remedyListMembers = "list every member as an endpoint, or turn discovery on (client.WithDiscovery, or --cluster for the gateway)"

func newWarning(cause prober.Cause, detail, remedy string) []prober.Warning {
	return []prober.Warning{{Cause: cause, Detail: detail, Remedy: remedy}}
}

func unsurveyedWarnings(c Config) []prober.Warning {
	if len(c.Endpoints) != 1 {
		return nil
	}
	return newWarning(CauseSingleEndpoint, describe(c.Endpoints)+" is the only endpoint, so there is no member to fail over to", remedyListMembers)
}

// warnings says why the plan gives no failover.
func (f *findings) warnings() []prober.Warning {
	given, members := f.config.Endpoints, f.roster()
	name, answers := describe(given), f.answersAt(given...)
	switch {
	case f.mixesClusters():
		return newWarning(CauseMixedClusters,
			fmt.Sprintf("%s leads to the separate clusters %v, and failover never moves between clusters", name, clustersOf(answers)),
			"use endpoints that lead to one cluster only")
	case f.plan().inUse():
		return nil
	case len(given) > 1 && !f.wantsMembers():
		return nil // The prober compares the endpoints of a list, and warns if it cannot.
	case len(answers) == 0 || f.isUndecided(given[0]):
		return newWarning(CauseDiscoveryFailed,
			fmt.Sprintf("cannot find the members behind %s: %s", name, cmp.Or(f.sites[given[0].Address].problem.String(), membership.NoAnswer)),
			"if etcd is running, check the endpoint and the TLS settings; discovery keeps trying")
	case answers[0].anonymous:
		return newWarning(CauseProxy, name+" answers without a member ID, so no member can be found to fail over to",
			"if it forwards calls to etcd, connect to the members, or put quorumshim gateway between it and them; a server that only imitates etcd has no failover")
	case f.isProxy(given[0]):
		return newWarning(CauseProxy, name+" is a gRPC proxy, which chooses the member for each call",
			"connect to the members or to a TCP load balancer, or put quorumshim gateway between the proxy and the members")
	case len(members) == 1:
		return newWarning(CauseSingleMember, "the cluster at "+name+" has one voting member, so there is none to fail over to", "run three or five members")
	case !f.wantsMembers():
		return newWarning(CauseSingleEndpoint,
			fmt.Sprintf("only member %v answers at %s: it is that member's address, or a load balancer with session affinity", answers[0].member, name),
			remedyListMembers)
	case len(members) == 0:
		return newWarning(CauseDiscoveryFailed, "etcd at "+name+" lists its members only after a login",
			"give a valid user and password (clientv3.Config, or --user for the gateway), or list every member as an endpoint")
	case f.config.Mode != Always:
		return newWarning(CauseMembersUnreachable,
			fmt.Sprintf("the members cannot be reached individually through %s, %s", name, f.whyNotPinned()),
			"if the members' advertised URLs lead to the same cluster from here, allow them (client.WithDiscovery, or --cluster for the gateway)")
	}
	remedy := "make each member's --advertise-client-urls reachable from here, or use a load balancer without session affinity"
	if f.config.NoPinning {
		remedy = "make each member's --advertise-client-urls reachable from here, or use a name with one address per member"
	}
	var reasons []string
	for _, skipped := range f.skippedURLs() {
		reasons = append(reasons, skipped.Warning.Detail)
	}
	return newWarning(CauseMembersUnreachable,
		fmt.Sprintf("the members behind %s cannot be reached individually: %s", name, strings.Join(reasons, "; ")), remedy)
}

func (f *findings) whyNotPinned() string {
	if f.config.NoPinning {
		return "because a TCP relay cannot choose among the members behind a load balancer"
	}
	return "which has session affinity or only one working member"
}

// mixesClusters reports whether a foreign cluster is in the way. In a list of members it is not,
// because the prober excludes the foreign one.
func (f *findings) mixesClusters() bool {
	given := f.config.Endpoints
	if f.config.Mode == Always && f.cluster() == 0 {
		return len(clustersOf(f.answersAt(given...))) > 1
	}
	return slices.ContainsFunc(given, func(e prober.Endpoint) bool { return len(clustersOf(f.answersAt(e))) > 1 })
}

// notes explains the addresses that were left out, where no warning does.
func (f *findings) notes() []finding {
	var notes []finding
	for _, e := range f.config.Endpoints {
		if n := f.ignored[e.Address]; n > 0 {
			notes = append(notes, note(fmt.Sprintf("%s has %d addresses, of which only %d are tried", e.Address, maxRecords+n, maxRecords), true))
		}
	}
	if f.config.Mode == Always && f.plan().inUse() {
		notes = append(notes, f.skippedURLs()...)
	}
	return notes
}

// skippedURLs says what is wrong with the client URLs of the members that have no direct route.
func (f *findings) skippedURLs() []finding {
	members, routes := f.roster(), f.plan().routes
	var reasons []finding
	for _, id := range f.membersWithoutAddress() {
		if r, ok := routes[id]; ok && r.Member == 0 {
			continue // The member is down, which the prober reports.
		}
		for _, text := range members[id] {
			if url, err := endpoint.Parse(text); err != nil {
				reasons = append(reasons, note(fmt.Sprintf("member %v advertises an invalid URL: %v", id, err), true))
			} else {
				certain := f.admit(url, members) != nil || f.sites[url.Address()].mismatch
				reasons = append(reasons, note(fmt.Sprintf("member %v advertises %v: %s", id, url, f.problemOf(url, members)), certain))
			}
		}
	}
	return reasons
}

func (f *findings) problemOf(url endpoint.Endpoint, members roster) string {
	if err := f.admit(url, members); err != nil {
		return err.Error()
	}
	s := f.sites[url.Address()]
	switch {
	case len(s.answers) == 0:
		return s.problem.String()
	case s.answers[0].anonymous:
		return "a server without a member ID answers there"
	case s.answers[0].proxy:
		return "a gRPC proxy answers there"
	case s.answers[0].cluster != f.cluster():
		return fmt.Sprintf("another cluster, %v, answers there", s.answers[0].cluster)
	}
	return "another member answers there"
}

// describe formats endpoints for a message.
func describe(endpoints []prober.Endpoint) string {
	var names []string
	for _, e := range endpoints {
		if e.Member != 0 {
			names = append(names, fmt.Sprintf("%v via %s", e.Member, e.Address))
		} else {
			names = append(names, e.Address)
		}
	}
	return strings.Join(names, ", ")
}

// MergeWarnings combines the lists into one that is sorted by cause. Of several warnings with the same cause, it keeps
// the first.
func MergeWarnings(lists ...[]prober.Warning) []prober.Warning {
	all := slices.Concat(lists...)
	slices.SortStableFunc(all, func(a, b prober.Warning) int { return cmp.Compare(a.Cause, b.Cause) })
	return slices.CompactFunc(all, func(a, b prober.Warning) bool { return a.Cause == b.Cause })
}
