package prober

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/incident"
	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/health"
	"github.com/quorumwise/quorumwise/prober/internal/identity"
)

// Snapshot is a prober's view of the cluster at one moment. Callers share it, and must not modify it.
type Snapshot struct {
	// Members has one entry for each endpoint, sorted by address.
	Members []Member
	// Leader is the current leader. Its ID is zero if the leader is not known.
	Leader Leader
	// Lost is zero while some member is known to have a quorum. Otherwise it is when a quorum was last seen, or when
	// the prober started if none has been seen yet.
	Lost time.Time
	// Warnings lists the current warnings, at most one for each [Cause].
	Warnings []Warning
	// HasPendingWarning is true if discovery has found a problem that a restart could still explain. The picker sets it.
	HasPendingWarning bool
	// Resting is true if the loss of the leader could have gone unnoticed, because the leader is checked less than
	// twice a second and no shim reports on it. If no healthy leader is known, it is true if any healthy voting
	// member is checked that rarely.
	// After [Handle.SetIntervals] has shortened the interval, Resting stays true until there is a recent check
	// or heartbeat.
	Resting bool
	// CheckTime is the approximate latency of a quorum check at the leader, or at the fastest member if the leader's is
	// not known. It is zero until a check has been measured.
	CheckTime time.Duration

	incidents *incident.Log
}

// Incidents returns the log in which the prober sums up each incident. A program that routes calls by the snapshot can add
// what that has cost. The prober closes the log. The result is nil, which is a valid log, unless the snapshot is a prober's.
func (s *Snapshot) Incidents() *incident.Log { return s.incidents }

// Leader is the cluster's leader, according to members that have a quorum.
type Leader struct {
	// Cluster is the ID of the leader's cluster, or zero if it is not known.
	Cluster membership.ID
	// ID is the leader's member ID, or zero if it is not known.
	ID membership.ID
	// Term is the leader's raft term.
	Term uint64
	// Since is when the prober saw this leader replace another. It is zero for the first leader that the prober sees.
	Since time.Time
}

// Member describes the health of the etcd member at one endpoint.
type Member struct {
	// Endpoint is the address that is dialed, such as "10.0.0.1:2379". Members behind a load balancer have the same
	// Endpoint, and differ in ID.
	Endpoint string
	// ServerName is the name that the member's TLS certificate must have. If it is empty, the host of Endpoint is used.
	ServerName string
	// ID is etcd's member ID, or zero if it is not known yet.
	ID membership.ID
	// State is the member's health.
	State State
	// Since is when the member entered State. For an [Unhealthy] member it is when the failures began, which is before
	// the ejection. It is zero until the member has been evaluated for the first time.
	Since time.Time
	// Reason explains why the member is not healthy. It is empty for a healthy member, and can be empty before the
	// first check. The text is meant for people, so programs should not match it.
	Reason string
	// Leads is true if the member is the latest known leader. A leader that has failed can keep it until its successor
	// is known.
	Leads bool
	// Draining is true if the member is [Excluded] only because it is being drained for maintenance, and still has a
	// quorum.
	Draining bool
	// NotInCluster is true if the member is [Excluded] because it was removed from the cluster, or belongs to another
	// cluster.
	NotInCluster bool
	// Unreachable is true for an ejected leader that does not even answer a call that needs neither disk nor quorum. It
	// tells a leader that is down or cut off from one that is slow. It is always false for followers.
	Unreachable bool
	// AnswersPings is true if the member misses its quorum checks, but answers a call that needs neither disk nor quorum.
	// It runs and can be reached, so it is cut off from its peers, stalled by its disk, or overloaded.
	AnswersPings bool
	// IgnoresPings is true if the member answers neither. It is down, frozen, or out of this host's reach. Both fields are
	// false while the member passes, and for its first missed checks.
	IgnoresPings bool
	// SlowPass is when the member last passed one of the checks that [Config.SlowChecks] sends to unhealthy members. It
	// is zero without that setting.
	SlowPass time.Time
	// Outdated is true if State is based on a check that may be up to 20 s old. Members that are not in use are checked
	// that rarely to save load, see [Handle.SetIntervals].
	Outdated bool
}

func (s *Snapshot) equal(other *Snapshot) bool {
	sameCluster := s.Leader == other.Leader && s.Lost.Equal(other.Lost)
	sameChecks := s.Resting == other.Resting && s.CheckTime == other.CheckTime
	sameLists := slices.Equal(s.Members, other.Members) && slices.Equal(s.Warnings, other.Warnings)
	return sameCluster && sameChecks && sameLists
}

func (s *Snapshot) reportsOutage() bool {
	return slices.ContainsFunc(s.Warnings, func(w Warning) bool { return w.Cause == CauseChecksFail })
}

// emitSnapshot adds the snapshot to the output if it has changed, together with the changes to log.
//
// An outage is logged once, as the warning checks_fail, and so is its end. The changes of state that only follow from it
// are debug messages, because one line per member would read like a fault of each.
func (m *machine) emitSnapshot(now time.Time, out *output) {
	s := m.snapshot(now)
	if s.equal(m.emitted) {
		return
	}
	explainedByOutage := !s.Lost.IsZero() && len(m.identity.UnlistedURLs()) == 0 // Otherwise the reason says where the cluster is.
	out.recovered = m.emitted.reportsOutage() && !s.reportsOutage() && s.Lost.IsZero()
	for i, shown := range s.Members {
		if before := m.members[i].emitted.State; shown.State != before {
			forgotten := shown.State == Unknown && explainedByOutage
			healthyAgain := shown.State == Healthy && m.members[i].wasHealthy
			returned := healthyAgain && (before == Suspect || out.recovered)
			minor := shown.State == Suspect || forgotten || returned
			expected := shown.State == Healthy && !m.members[i].wasReported
			out.transitions = append(out.transitions, transition{to: shown, minor: minor, expected: expected})
			m.members[i].wasReported = m.members[i].wasReported || !minor
		}
		m.members[i].emitted = shown
		m.members[i].wasHealthy = m.members[i].wasHealthy || shown.State == Healthy
	}
	m.emitted, out.snapshot = s, s
}

func (m *machine) snapshot(now time.Time) *Snapshot {
	cluster := m.cluster(now)
	s := &Snapshot{
		Leader: Leader(m.identity.Leader()), Lost: m.health.Lost(),
		Warnings: m.warnings.Raised(), Resting: m.evidence.IsResting(now, cluster),
		CheckTime: steadied(m.emitted.CheckTime, m.evidence.CheckTime(cluster)),
	}
	for i, found := range cluster.Members {
		described, ejected := m.identity.Describe(i), found.State == finding.Unhealthy
		shown := Member{
			Endpoint: m.members[i].endpoint.Address, ServerName: m.members[i].endpoint.ServerName,
			ID: described.ID, State: State(found.State), Since: found.Since,
			Reason: m.reason(now, i, found), Leads: found.Leads,
			Draining:     described.Exclusion.Cause == identity.Draining && !ejected,
			NotInCluster: described.Exclusion.Cause == identity.Removed || described.Exclusion.Cause == identity.Foreign,
			Unreachable:  found.Leads && ejected && m.health.IsUnreachable(i),
			AnswersPings: m.health.Contact(i) == health.Answers,
			IgnoresPings: m.health.Contact(i) == health.Silent,
			SlowPass:     m.health.SlowPass(i),
			Outdated:     m.isOutdated(now, cluster, i),
		}
		if found.Excluded {
			shown.State, shown.Since = Excluded, described.Exclusion.Since
		}
		s.Members = append(s.Members, shown)
	}
	return s
}

// steadied keeps the jitter of a duration from causing new snapshots.
func steadied(shown, measured time.Duration) time.Duration {
	const jitter = 10 * time.Millisecond
	if shown > 0 && (measured-shown).Abs() < max(jitter, shown/4) {
		return shown
	}
	return measured
}

// reason says why a member is not healthy. It is derived from the current evidence for each snapshot. A stored reason could
// still name a drain, for example, when that has ended and the member fails for another cause.
func (m *machine) reason(now time.Time, i int, found finding.Member) string {
	switch {
	case found.Excluded:
		return m.identity.ExclusionReason(i)
	case m.identity.Abstains():
		return "the endpoints contradict each other, so none is preferred"
	case found.State == finding.Healthy || !m.evidence.WasChecked(i):
		return ""
	case found.HoldDown > 0:
		return "it failed again soon after its readmission, and must pass all checks for " + found.HoldDown.String()
	}
	reason := m.failureReason(now, i)
	if urls := m.identity.UnlistedURLs(); found.State == finding.Unknown && len(urls) > 0 {
		reason += "; the cluster has members that are not among the endpoints: " + strings.Join(urls, ", ")
	}
	return reason
}

// failureReason says why a member does not pass. If its checks only time out, it adds whether the member answers at all.
func (m *machine) failureReason(now time.Time, i int) string {
	reason, isExplained := m.evidence.FailureReason(now, i)
	switch contact := m.health.Contact(i); {
	case isExplained, contact == health.ContactUnknown:
		return reason
	case contact == health.Answers:
		return reason + "; " + membership.AnswersPings
	}
	return reason + "; " + membership.IgnoresPings
}

// isOutdated reports whether a member's state rests on a check that can be seconds old. A new check ends that only when
// it has taken effect: a member is readmitted when the round ends, and a new leader is named by Status.
func (m *machine) isOutdated(now time.Time, cluster finding.Cluster, i int) bool {
	found := cluster.Members[i]
	if found.State == finding.Unknown || !found.Votes {
		return false
	}
	beingJudged := m.identity.IsAskedForLeader(i) || m.evidence.InRound() && found.State != finding.Healthy
	return m.members[i].emitted.Outdated && beingJudged || m.evidence.IsOutdated(now, cluster, i)
}
