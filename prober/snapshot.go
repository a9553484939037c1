package prober

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/membership"
)

// Snapshot is what a prober knows at one moment. It must not be modified.
type Snapshot struct {
	Members  []Member // In the order of their addresses.
	Leader   Leader
	Lost     time.Time // Since when no member has shown a quorum. Zero while one does.
	Warnings []Warning
	// Resting is set while the member that would get a write has been spared, see
	// [Handle.SetUse]. It ends one check or heartbeat after there are calls.
	Resting bool
}

// Member is one endpoint in a [Snapshot].
type Member struct {
	Endpoint string
	ID       membership.ID // Zero if it is not known.
	State    State
	Since    time.Time // When State began.
	Reason   string    // Why it is not healthy.
	Leads    bool
	// Draining is set if the member is excluded only because it drains, and still has a quorum.
	Draining bool
	// Unreachable is set for an ejected leader that does not even answer a ping, as opposed to one that is slow.
	Unreachable bool
	// SlowPass is when an unhealthy member last completed a check, however slowly. It needs [Config.SlowChecks].
	SlowPass time.Time
	// Outdated is set while State rests on a check that can be seconds old, see [Handle.NoteInterest].
	Outdated bool
}

// Judged reports whether any member has been given a state yet.
//
// Deprecated: Look at the State of each member.
func (s *Snapshot) Judged() bool {
	return slices.ContainsFunc(s.Members, func(m Member) bool { return !m.Since.IsZero() })
}

func (s *Snapshot) equal(other *Snapshot) bool {
	sameCluster := s.Leader == other.Leader && s.Lost.Equal(other.Lost) && s.Resting == other.Resting
	return sameCluster && slices.Equal(s.Members, other.Members) && slices.Equal(s.Warnings, other.Warnings)
}

// emitSnapshot adds the snapshot to the output if it has changed, together with the changes to log.
func (m *machine) emitSnapshot(now time.Time, out *output) {
	s := m.snapshot(now)
	if s.equal(m.emitted) {
		return
	}
	for i, mem := range m.members {
		shown := s.Members[i]
		if shown.State != mem.emitted {
			out.transitions = append(out.transitions, transition{from: mem.emitted, to: shown})
		}
		mem.emitted, mem.emittedOutdated = shown.State, shown.Outdated
	}
	for _, w := range s.Warnings {
		if !slices.Contains(m.emitted.Warnings, w) {
			out.raised = append(out.raised, w)
		}
	}
	m.emitted, out.snapshot = s, s
}

func (m *machine) snapshot(now time.Time) *Snapshot {
	s := &Snapshot{Leader: m.leader.current, Warnings: m.raisedWarnings(now), Resting: m.isResting(now)}
	if !m.quorum.holds {
		s.Lost = m.quorum.lastSeen
	}
	for _, mem := range m.members {
		shown := Member{
			Endpoint: mem.endpoint.Address, ID: mem.facts.id, State: mem.state(), Since: mem.health.since,
			Reason: m.reason(now, mem), Leads: m.leads(mem),
			Draining:    mem.exclusion.cause == excludedDraining && mem.health.state != Unhealthy,
			Unreachable: mem.ping.unanswered && m.isEjectedLeader(mem),
			SlowPass:    mem.slow.passed,
			Outdated:    m.isOutdated(now, mem),
		}
		if mem.isExcluded() {
			shown.Since = mem.exclusion.since
		}
		s.Members = append(s.Members, shown)
	}
	return s
}

// reason says why a member is not healthy. It is derived from the current evidence, so it cannot outlive its cause.
func (m *machine) reason(now time.Time, mem *member) string {
	switch {
	case mem.isExcluded():
		return m.exclusionReason(mem)
	case m.abstains:
		return "the endpoints contradict each other, so none is preferred"
	case mem.health.state == Healthy || mem.checks.lastSent.IsZero():
		return ""
	case mem.health.inHoldDown():
		return "it failed again soon after its readmission, and must pass all checks for " + mem.health.holdDown.String()
	}
	reason := failureReason(now, mem)
	if urls := m.unlistedURLs(); mem.health.state == Unknown && len(urls) > 0 {
		reason += "; the cluster has members that are not among the endpoints: " + strings.Join(urls, ", ")
	}
	return reason
}

func (m *machine) exclusionReason(mem *member) string {
	switch mem.exclusion.cause {
	case excludedForeign:
		if m.anyVoter(func(other *member) bool { return other.facts.cluster == mem.facts.cluster }) {
			return "has a quorum under another leader than the majority of the endpoints"
		}
		return "belongs to another cluster, " + mem.facts.cluster.String()
	case excludedLearner:
		return "is a learner"
	case excludedRemoved:
		return "is no longer a member of the cluster"
	case excludedCorrupt:
		return "has a CORRUPT alarm"
	default:
		return "drains"
	}
}

func failureReason(now time.Time, mem *member) string {
	switch {
	case mem.shim.vouches(now):
		return "it has only just recovered"
	case mem.shim.present(now) && !mem.shim.quorum && mem.checks.lastSuccess.Before(mem.shim.lastHeartbeat):
		return "its shim says that it has no quorum: " + mem.shim.reason
	case !mem.checks.failure.HasCause():
		return "no answer to a quorum check in time"
	}
	return mem.checks.failure.String()
}
