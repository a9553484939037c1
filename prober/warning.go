package prober

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// Warning says why failover or leader routing cannot work, and what to do about it.
type Warning struct {
	Cause  Cause
	Detail string // What was observed.
	Remedy string
}

// Cause is the kind of a [Warning]. Its values are stable, and suitable as metric labels.
type Cause string

// The causes that a prober reports. Other packages define more.
const (
	// CauseChecksFail means that no member has passed a quorum check for seconds, so members cannot be compared.
	CauseChecksFail Cause = "checks_fail"
	// CauseSameMember means that several endpoints all lead to one member.
	CauseSameMember Cause = "same_member"
	// CauseLeaderUnknown means that etcd refuses to name the leader, so writes can go through followers.
	CauseLeaderUnknown Cause = "leader_unknown"
	// CauseLeaderNotListed means that the leader is not among the reachable endpoints, so writes go through followers.
	CauseLeaderNotListed Cause = "leader_not_listed"
	// CauseUnknownUser means that the client certificate names no etcd user, so etcd logs an error for every check.
	CauseUnknownUser Cause = "unknown_user"
)

// warningDelay is how long a cause must last before it is reported. Several arise briefly while a client starts.
const warningDelay = 2 * time.Second

// pendingWarning keeps the first wording of a warning, so that it is logged once.
type pendingWarning struct {
	warning Warning
	since   time.Time
}

func (m *machine) updateWarnings(now time.Time) {
	current := make(map[Cause]pendingWarning)
	for _, w := range []*Warning{m.checksFail(now), m.sameMember(), m.leaderUnknown(), m.leaderNotListed(), m.unknownUser(now), m.mixedClusters(), m.proxied(now)} {
		if w == nil {
			continue
		}
		pending, known := m.warnings[w.Cause]
		if !known {
			pending = pendingWarning{warning: *w, since: now}
		}
		current[w.Cause] = pending
	}
	m.warnings = current
}

func (m *machine) raisedWarnings(now time.Time) (raised []Warning) {
	for _, cause := range slices.Sorted(maps.Keys(m.warnings)) {
		if pending := m.warnings[cause]; now.Sub(pending.since) >= warningDelay {
			raised = append(raised, pending.warning)
		}
	}
	return raised
}

func (m *machine) checksFail(now time.Time) *Warning {
	if len(m.members) == 0 || m.quorum.outage(now) < outageResetAfter-warningDelay {
		return nil
	}
	first := m.members[0]
	return &Warning{
		Cause:  CauseChecksFail,
		Detail: fmt.Sprintf("no member passes a quorum check, so there is none to fail over to (%s: %s)", first.endpoint.Address, failureReason(now, first)),
		Remedy: "if the cluster has a quorum, check the endpoints, the network and the TLS settings",
	}
}

func (m *machine) sameMember() *Warning {
	differs := func(mem *member) bool { return mem.facts.id == 0 || mem.facts.id != m.members[0].facts.id }
	if len(m.members) < 2 || m.find(differs) != nil {
		return nil
	}
	return &Warning{
		Cause:  CauseSameMember,
		Detail: fmt.Sprintf("all endpoints lead to member %v, so there is none to fail over to", m.members[0].facts.id),
		Remedy: "list one endpoint for each member",
	}
}

func (m *machine) leaderUnknown() *Warning {
	refusal := m.statusRefusal()
	if m.leader.current.ID != 0 || m.abstains || refusal == "" {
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
	mayLead := func(mem *member) bool {
		if mem.endpoint.Member != 0 && mem.ping.unanswered {
			return false // The load balancer does not lead to it.
		}
		return mem.facts.id == m.leader.current.ID || mem.facts.id == 0 && mem.isUsable()
	}
	if len(m.members) < 2 || m.leader.current.ID == 0 || m.find(mayLead) != nil {
		return nil
	}
	return &Warning{
		Cause:  CauseLeaderNotListed,
		Detail: "the leader is not among the reachable endpoints, so writes go through followers",
		Remedy: "list every member, or turn on discovery",
	}
}

func (m *machine) unknownUser(now time.Time) *Warning {
	if !m.anyVoter(func(mem *member) bool { return mem.status.unknownUser && !mem.shim.present(now) }) {
		return nil
	}
	return &Warning{
		Cause:  CauseUnknownUser,
		Detail: "the common name of the client certificate is no etcd user, so etcd logs an error for every quorum check",
		Remedy: "log in with a user and password, or add an etcd user with that name",
	}
}
