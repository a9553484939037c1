package prober

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/health"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
	"github.com/quorumwise/quorumwise/prober/warn"
)

// Warning describes a problem with the configuration or the cluster, and how to fix it. Most warnings mean that a
// client cannot fail over, or cannot send writes directly to the leader. A warning disappears when its cause has ended.
type Warning struct {
	// Cause identifies the kind of problem. It is the field for programs to compare.
	Cause Cause
	// Detail describes what was observed. It is meant for people, and its wording can change.
	Detail string
	// Remedy tells an operator what to do. Its wording can change too.
	Remedy string
}

// Cause identifies the kind of a [Warning]. Its values are stable, so programs can compare them and use them as metric
// labels. Package client has a constant for every cause that a Go client reports.
type Cause string

// A prober reports these causes once they have lasted for 2 s, or for 40 s if a restart of members can explain them. It
// also reports CauseMixedClusters, CauseProxy, CauseSingleMember and CauseSingleEndpoint of package discovery.
const (
	// CauseChecksFail means that no member has passed a quorum check for about 5 s, so there is no member to fail over
	// to. Either the cluster has lost its quorum, or this process cannot reach it. In the second case, check the
	// endpoints, the network and the TLS settings.
	CauseChecksFail Cause = "checks_fail"
	// CauseSameMember means that there are several endpoints, but all lead to the same member, so there is no member to
	// fail over to. List one endpoint for each member.
	CauseSameMember Cause = "same_member"
	// CauseLeaderUnknown means that etcd denies the Status call, by which the prober finds the leader. Failover works,
	// but writes can go through followers. Authenticate as a user who may call Status, or run shims with such a user.
	CauseLeaderUnknown Cause = "leader_unknown"
	// CauseLeaderNotListed means that the leader is not among the reachable endpoints, so writes go through followers.
	// List every member as an endpoint, or use client.WithDiscovery.
	CauseLeaderNotListed Cause = "leader_not_listed"
	// CauseUnknownUser means that the common name of the client certificate is not an etcd user. Failover works, but
	// etcd logs an error for every quorum check. Authenticate with a user and password, or add a user with that name.
	CauseUnknownUser Cause = "unknown_user"
	// CauseRevisionsDiverged means that two members of one cluster have different revisions for the same state, so a
	// watch that moves between them can skip or repeat events. Replace the member that differs from the majority.
	CauseRevisionsDiverged Cause = "revisions_diverged"
)

// These have the values that package discovery exports.
const (
	causeMixedClusters  Cause = "mixed_clusters"
	causeProxy          Cause = "grpc_proxy"
	causeSingleMember   Cause = "single_member"
	causeSingleEndpoint Cause = "single_endpoint"
)

// warningDelay is how long a cause must last before it is reported. Several arise briefly while a client starts.
const warningDelay = 2 * time.Second

// updateWarnings notes which causes have begun or ended, and marks the snapshot as stale if that changes its warnings. It
// belongs to every step, because a cause can begin or become due between rounds, which can be 20 s apart.
func (m *machine) updateWarnings(now time.Time) {
	byCause := []*Warning{
		m.checksFail(now), m.proxied(now), m.leaderNotListed(), m.leaderUnknown(), m.mixedClusters(), m.revisionsDiverged(),
		m.sameMember(), m.lastMember(), m.unknownUser(now),
	}
	var findings []warn.Finding[Warning]
	for _, w := range byCause {
		if w != nil {
			findings = append(findings, m.findingOf(m.firstWording(*w)))
		}
	}
	m.pending.warnings = m.warnings.Update(now, findings...)
	m.stale = m.stale || !slices.Equal(m.warnings.Raised(), m.emitted.Warnings)
}

// findingOf says how long a current cause has to last, which depends on whether a restart can explain it.
func (m *machine) findingOf(w Warning) warn.Finding[Warning] {
	f := warn.Finding[Warning]{Warning: w, Wait: warn.RestartTime}
	restsOnMemberList := w.Cause == causeSingleMember || w.Cause == causeSingleEndpoint
	switch {
	case restsOnMemberList && m.emitted.reportsOutage():
		// The list cannot be fetched, so it may no longer be true. The wait begins again after the outage.
		f.Subject, f.Wait = "an outage", warn.Undecided
	case w.Cause == CauseLeaderNotListed: // A Service omits a leader that stops, and DNS one that has just started.
		f.Subject = m.identity.Leader().ID.String()
	case w.Cause == CauseSameMember: // Load balancers can be down to one ready member.
		f.Subject = m.identity.Describe(0).ID.String()
	case w.Cause == causeSingleEndpoint: // The replacement of a member may be about to start at its address.
		f.Subject = "removed members"
	case w.Cause == causeSingleMember && m.anyMember(m.isDiscovered):
		// Discovery looks again within the wait. It usually drops the removed members and gives this warning itself, and
		// the log should have the warning only once.
		f.Subject = "discovered members"
	case w.Cause == causeMixedClusters && !m.identity.Abstains():
		// A stranger can have a member's old address, and a shim that has to log in again names the old leader. The
		// wait risks nothing, because the minority is excluded and logged at once.
		f.Subject = "a minority"
	default:
		f.Wait = warningDelay
	}
	return f
}

// isDiscovered reports whether discovery has added an endpoint. Only then does the endpoint name its cluster.
func (m *machine) isDiscovered(i int) bool { return m.members[i].endpoint.Cluster != 0 }

// firstWording returns a warning as it was raised, so that a detail such as a term causes no new snapshots.
func (m *machine) firstWording(w Warning) Warning {
	if i := slices.IndexFunc(m.emitted.Warnings, func(raised Warning) bool { return raised.Cause == w.Cause }); i >= 0 {
		return m.emitted.Warnings[i]
	}
	return w
}

// checksFail is not raised while checks pass late. The members are then only slow, which package incident reports. Once it
// has been raised, it stays until a round has been passed.
func (m *machine) checksFail(now time.Time) *Warning {
	const minOutage = timing.Memory - warningDelay
	areOnlySlow := now.Sub(m.latePass) < minOutage && !m.emitted.reportsOutage()
	if len(m.members) == 0 || m.health.Outage(now) < minOutage || areOnlySlow {
		return nil
	}
	remedy := "if the cluster has a quorum, check the endpoints, the network and the TLS settings"
	if !m.anyMember(func(i int) bool { return m.health.Contact(i) != health.Answers }) {
		remedy = "the members answer pings, so check their disks, their load and the network between them"
	}
	return &Warning{
		Cause:  CauseChecksFail,
		Detail: fmt.Sprintf("no etcd member has a quorum, or none can be reached, so there is none to fail over to (%s: %s)", m.members[0].endpoint.Address, m.failureReason(now, 0)),
		Remedy: remedy,
	}
}

func (m *machine) sameMember() *Warning {
	differs := func(i int) bool { return m.identity.Describe(i).ID != m.identity.Describe(0).ID }
	if len(m.members) < 2 || m.identity.Describe(0).ID == 0 || m.anyMember(differs) {
		return nil
	}
	return &Warning{
		Cause:  CauseSameMember,
		Detail: fmt.Sprintf("all endpoints lead to member %v, so there is none to fail over to", m.identity.Describe(0).ID),
		Remedy: "list one endpoint for each member",
	}
}

// lastMember is for a list of endpoints of which only one is still in the cluster. Discovery warns of a single endpoint.
// Endpoints that all lead to one member, as load balancers can, have the warnings of discovery and of [machine.sameMember].
func (m *machine) lastMember() *Warning {
	if len(m.members) < 2 || m.sameMember() != nil {
		return nil
	}
	if m.showsOneVoter() {
		return &Warning{
			Cause:  causeSingleMember,
			Detail: "the cluster has one voting member, so there is none to fail over to",
			Remedy: "run three or five members",
		}
	}
	remaining := 0
	for i := range m.members {
		isGone := m.found(i).State != finding.Healthy && m.identity.IsUnlisted(i)
		if !isGone {
			remaining++
		}
	}
	if remaining != 1 {
		return nil
	}
	return &Warning{
		Cause:  causeSingleEndpoint,
		Detail: "only one endpoint answers, and the others are not in the cluster's member list, so there is no member to fail over to",
		Remedy: "list the current members, or turn on discovery (client.WithDiscovery, or --cluster for the gateway)",
	}
}

// showsOneVoter reports whether the member list has one voter. The list can be 30 s old, so a second healthy member overrules it.
func (m *machine) showsOneVoter() bool {
	voter := m.identity.OnlyVoter()
	isOtherVoter := func(i int) bool {
		id := m.identity.Describe(i).ID
		return id != voter && id != 0 && m.found(i).Votes && m.found(i).State == finding.Healthy
	}
	return voter != 0 && !m.anyMember(isOtherVoter)
}

func (m *machine) leaderUnknown() *Warning {
	refusal := m.identity.StatusRefusal()
	if m.identity.Leader().ID != 0 || m.identity.Abstains() || refusal == "" {
		return nil
	}
	return &Warning{
		Cause:  CauseLeaderUnknown,
		Detail: fmt.Sprintf("etcd refuses to name the leader, so writes can go through followers (%s)", refusal),
		Remedy: "log in as a user who may call Status, or run shims with --user",
	}
}

// leaderNotListed leaves a single endpoint to the caller, who knows whether that is intended.
func (m *machine) leaderNotListed() *Warning {
	leader := m.identity.Leader().ID
	mayLead := func(i int) bool {
		if m.members[i].endpoint.Member != 0 && m.health.IsUnreachable(i) {
			return false // The load balancer does not lead to it.
		}
		id := m.identity.Describe(i).ID
		return id == leader || id == 0 && m.found(i).IsUsable()
	}
	if len(m.members) < 2 || leader == 0 || m.anyMember(mayLead) {
		return nil
	}
	return &Warning{
		Cause:  CauseLeaderNotListed,
		Detail: "the leader is not among the reachable endpoints, so writes go through followers",
		Remedy: "list every member, or turn on discovery (client.WithDiscovery, or --cluster for the gateway)",
	}
}

func (m *machine) unknownUser(now time.Time) *Warning {
	logsErrors := func(i int) bool {
		return m.identity.Describe(i).UnknownUser && m.found(i).Votes && !m.evidence.HasShim(now, i)
	}
	if !m.anyMember(logsErrors) {
		return nil
	}
	return &Warning{
		Cause:  CauseUnknownUser,
		Detail: "the common name of the client certificate is not an etcd user, so etcd logs an error for every quorum check",
		Remedy: "log in with a user and password, or add an etcd user with that name",
	}
}

func (m *machine) mixedClusters() *Warning {
	if !m.identity.HasRivals() {
		return nil
	}
	var parts []string
	for i, mem := range m.members {
		if d := m.identity.Describe(i); d.Claims {
			parts = append(parts, fmt.Sprintf("%s is in term %d of cluster %v", mem.endpoint.Address, d.Term, d.Cluster))
		} else if d.Answers {
			parts = append(parts, fmt.Sprintf("%s has no quorum in cluster %v", mem.endpoint.Address, d.Cluster))
		}
	}
	return &Warning{
		Cause:  causeMixedClusters,
		Detail: "the endpoints lead to separate clusters, so calls go to the cluster that has a majority of the endpoints, or round robin if none has: " + strings.Join(parts, ", "),
		Remedy: "list the members of one cluster only; after --force-new-cluster or a rebuild, stop the other members and add them again",
	}
}

func (m *machine) revisionsDiverged() *Warning {
	d, found := m.identity.FindDivergence()
	if !found {
		return nil
	}
	return &Warning{
		Cause:  CauseRevisionsDiverged,
		Detail: fmt.Sprintf("the members' revisions have diverged, so a watch that moves can skip or repeat events: member %v is at least %d ahead of member %v", d.Ahead, d.Lead, d.Behind),
		Remedy: "compare the members with etcdctl endpoint status and endpoint hashkv, and replace the one that differs from the majority",
	}
}

func (m *machine) proxied(now time.Time) *Warning {
	address, found := m.identity.FindProxy(now)
	if !found {
		return nil
	}
	return &Warning{
		Cause:  causeProxy,
		Detail: address + " answers as one member after another, so it is a proxy that can send calls to a partitioned member",
		Remedy: "connect to the members or to a TCP load balancer, or put quorumshim gateway between the proxy and the members",
	}
}

func (m *machine) anyMember(matches func(i int) bool) bool {
	for i := range m.members {
		if matches(i) {
			return true
		}
	}
	return false
}
