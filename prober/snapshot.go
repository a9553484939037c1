package prober

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/identity"
)

// Snapshot is what a prober knows at one moment. It must not be modified.
type Snapshot struct {
	Members  []Member // In the order of their addresses.
	Leader   Leader
	Lost     time.Time // Since when no member has shown a quorum. Zero while one does.
	Warnings []Warning
	// Resting is set while the member that would get a write is checked less than twice a second, see
	// [Handle.SetIntervals]. It ends one check or heartbeat after that has changed.
	Resting bool
	// CheckTime is about how long the leader takes to answer a check, or else the fastest member. Zero if it is not known.
	CheckTime time.Duration
}

// Leader is the cluster's leader, according to members that have a quorum.
type Leader struct {
	Cluster membership.ID
	ID      membership.ID // Zero if it is not known.
	Term    uint64
	Since   time.Time // When it replaced another leader. Zero if it is the first that we know of.
}

// Member is one endpoint in a [Snapshot].
type Member struct {
	Endpoint string
	// ServerName is the name that the certificate at Endpoint must have, as in [Endpoint]. It may be empty.
	ServerName string
	ID         membership.ID // Zero if it is not known.
	State      State
	Since      time.Time // When State began.
	Reason     string    // Why it is not healthy.
	Leads      bool
	// Draining is set if the member is excluded only because it drains, and still has a quorum.
	Draining bool
	// NotInCluster is set if the member is excluded because it was removed, or belongs to another cluster.
	NotInCluster bool
	// Unreachable is set for an ejected leader that does not even answer a ping, as opposed to one that is slow.
	Unreachable bool
	// SlowPass is when an unhealthy member last completed a check, however slowly. It needs [Config.SlowChecks].
	SlowPass time.Time
	// Outdated is set while State rests on a check that can be seconds old, see [Handle.SetIntervals].
	Outdated bool
}

// Judged reports whether any member has been given a state yet.
//
// Deprecated: Look at the State of each member.
func (s *Snapshot) Judged() bool {
	return slices.ContainsFunc(s.Members, func(m Member) bool { return !m.Since.IsZero() })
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
			out.transitions = append(out.transitions, transition{to: shown, minor: minor})
		}
		m.members[i].emitted = shown
		m.members[i].wasHealthy = m.members[i].wasHealthy || shown.State == Healthy
	}
	for _, w := range s.Warnings {
		if !slices.Contains(m.emitted.Warnings, w) {
			out.raised = append(out.raised, w)
		}
	}
	m.emitted, out.snapshot = s, s
}

func (m *machine) snapshot(now time.Time) *Snapshot {
	cluster := m.cluster(now)
	s := &Snapshot{
		Leader: Leader(m.identity.Leader()), Lost: m.health.Lost(),
		Warnings: m.raisedWarnings(now), Resting: m.evidence.IsResting(now, cluster),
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
			Unreachable:  found.Leads && ejected && m.health.IgnoresPings(i),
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
	reason := m.evidence.FailureReason(now, i)
	if urls := m.identity.UnlistedURLs(); found.State == finding.Unknown && len(urls) > 0 {
		reason += "; the cluster has members that are not among the endpoints: " + strings.Join(urls, ", ")
	}
	return reason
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
