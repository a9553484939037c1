// Package finding is for the three parts of the prober, and holds the values that they exchange. The parts do not
// import each other, so a rule in one can depend on another only through these:
//
//	evidence  finds a [Result] for each member in a [Round]
//	health    finds a [Verdict] on each member
//	identity  finds the [Role] of each member, and the [Tenure] of the leader
//
// All parts know a member by its index among the endpoints.
package finding

import (
	"slices"
	"time"
)

// Round is one evaluation of all members at the same moment.
type Round struct {
	Started time.Time
	Results []Result
}

// Result is what a round has shown about one member.
type Result struct {
	Passed bool // A check or heartbeat speaks for it.
	// Witness is set if it passed at the very moment of the round, which speaks against those that did not.
	Witness bool
	Spared  bool // Its interval is not over, so it got no check, or only one as a witness that it has not passed.
	// EarlierMisses is how many misses its shim has seen just before this one.
	EarlierMisses int
	// CheckInterval is the time between its checks, or zero if it gets one in every round.
	CheckInterval time.Duration
	// PingDeadline is how long it may take to answer a ping before it is called silent.
	PingDeadline time.Duration
}

// Counts reports whether the misses of this round are held against their members. That takes a *witness*: a voting member
// that has passed this very round. An election, a general overload or a pause of this process makes all members miss, and
// so ejects none.
//
// A member is no witness if it passes only through the check of an earlier round, or through a heartbeat that its shim has
// taken back before the end of the round.
func (r Round) Counts(roles []Role) bool {
	for i, result := range r.Results {
		if result.Witness && roles[i].Votes {
			return true
		}
	}
	return false
}

// State is the verdict on a member, apart from its exclusion. Package prober describes the values.
type State string

// The states.
const (
	Unknown   State = "unknown"
	Healthy   State = "healthy"
	Suspect   State = "suspect"
	Unhealthy State = "unhealthy"
)

// Verdict is what the rounds have made of a member.
type Verdict struct {
	State   State
	Since   time.Time // When the state began. For Unhealthy, that is the first of the misses.
	Ejected time.Time // When it last became unhealthy.
	// HoldDown is how long an unhealthy member that passes again has to do so. It is zero for all others.
	HoldDown time.Duration
}

// Role is what a member is in the cluster.
type Role struct {
	Excluded bool // It should get no calls, whatever its checks say.
	// Votes is set if it takes part in rounds. One that drains or is corrupt does, since it still shows that the
	// cluster has a quorum.
	Votes         bool
	Leads         bool
	LedBefore     bool // It is the leader's predecessor.
	RefusesChecks bool // It is a learner.
	RefusesStatus bool
}

// Tenure says for how long the leader has been known to lead.
type Tenure struct {
	Since     time.Time // When it replaced another leader. Zero if it is the first that we know of.
	Confirmed time.Time // When a member with a quorum last reported its term.
}

// Member combines the findings about one member.
type Member struct {
	Role
	Verdict
}

// IsUsable reports whether calls may stay on the member.
func (m Member) IsUsable() bool { return !m.Excluded && m.State != Unhealthy }

// IsHealthy reports whether the member gets new calls.
func (m Member) IsHealthy() bool { return !m.Excluded && m.State == Healthy }

// IsHealthyLeader reports whether the member gets the writes.
func (m Member) IsHealthyLeader() bool { return m.Leads && m.IsHealthy() }

// Cluster combines the findings about all members.
type Cluster struct {
	Members  []Member
	Quorum   bool          // Some member has shown one.
	Outage   time.Duration // For how long none has.
	Conflict bool          // Members disagree about the cluster or its leader.
}

// AnyVoter reports whether a member that takes part in rounds matches.
func (c Cluster) AnyVoter(matches func(Member) bool) bool {
	return slices.ContainsFunc(c.Members, func(m Member) bool { return m.Votes && matches(m) })
}

// MostVoters reports whether more than half of the members that take part in rounds match.
func (c Cluster) MostVoters(matches func(i int) bool) bool {
	balance := 0
	for i, m := range c.Members {
		switch {
		case !m.Votes:
		case matches(i):
			balance++
		default:
			balance--
		}
	}
	return balance > 0
}

// Select returns the elements at the indexes. Each part uses it to follow a change of the endpoints.
func Select[T any](all []T, indexes []int) []T {
	selected := make([]T, len(indexes))
	for i, index := range indexes {
		selected[i] = all[index]
	}
	return selected
}
