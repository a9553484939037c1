package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
)

func (m Member) lists(id membership.ID) bool {
	return slices.ContainsFunc(m.roster.Members, func(listed membership.Member) bool { return listed.ID == id })
}

// hasCurrentRoster is false without quorum, because the list may then be stale, and for a gRPC
// proxy, which lists proxies.
func (m Member) hasCurrentRoster() bool { return m.Quorum && m.ID != 0 && m.lists(m.ID) }

// isSplitFrom reports whether two members have one cluster ID but separate quorums, as after
// --force-new-cluster. Under one leader, lists differ only while a member is added or removed.
func (m Member) isSplitFrom(other Member) bool {
	if !m.hasCurrentRoster() || !other.hasCurrentRoster() || m.Cluster != other.Cluster {
		return false
	}
	sameLeader := m.Leader != 0 && m.Leader == other.Leader
	listEachOther := m.lists(other.ID) && other.lists(m.ID)
	return !sameLeader && !listEachOther
}

// support counts the given endpoints that are in one quorum with m.
func (m Member) support(given []Member) int {
	return len(filter(given, func(g Member) bool { return g.hasCurrentRoster() && !m.isSplitFrom(g) }))
}

// bestRoster returns the current member list that most of the given endpoints support. In a tie
// it is the longer one, which shows more of the members.
func bestRoster(given []Member) (roster membership.Roster, found bool) {
	current := filter(given, Member.hasCurrentRoster)
	if len(current) == 0 {
		return roster, false
	}
	return slices.MaxFunc(current, func(a, b Member) int {
		return cmp.Or(cmp.Compare(a.support(given), b.support(given)), cmp.Compare(len(a.roster.Members), len(b.roster.Members)))
	}).roster, true
}

// markSplit warns on both sides of a split. Only a side with a majority of the given endpoints is
// the cluster. The term says nothing, because a member that has left elects itself at a higher one.
func markSplit(members, given []Member) {
	all := slices.Concat(given, members)
	for i := range members {
		m := &members[i]
		rival := slices.IndexFunc(all, m.isSplitFrom)
		if rival < 0 {
			continue
		}
		m.Warnings = append(m.Warnings, splitWarning(*m, all[rival]))
		if m.support(given) <= len(given)/2 {
			m.outvoted, m.Serving, m.State = true, false, Unhealthy
			m.Reason = "there are two leaders, and no majority of the endpoints follows this member's"
		}
	}
}

// splitWarning is the same for both sides, so that it is printed once.
func splitWarning(a, b Member) healthsvc.Warning {
	lists := []string{rosterNames(a.roster), rosterNames(b.roster)}
	slices.Sort(lists)
	return healthsvc.Warning{
		Cause:  CauseMixedClusters,
		Detail: fmt.Sprintf("cluster %v has two leaders, with the member lists [%s] and [%s]; their data diverges", a.Cluster, lists[0], lists[1]),
		Remedy: "look for a member that was started with --force-new-cluster; stop the side that you do not keep, and add its members again with empty data directories",
	}
}

func rosterNames(roster membership.Roster) string {
	var names []string
	for _, m := range roster.Members {
		names = append(names, cmp.Or(m.Name, m.ID.String()))
	}
	return strings.Join(names, ", ")
}
