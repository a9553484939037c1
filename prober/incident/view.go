package incident

import (
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/membership"
)

// View is what the quorum checks show about a cluster at one moment.
type View struct {
	Members []Member
	// Leader is zero if the leader is not known.
	Leader membership.ID
	Term   uint64
	// Lost is when a member last passed a check, or when the checks began. It is zero while some member passes.
	Lost time.Time
	// CheckTime is the latency of a quorum check, or zero if that is not known.
	CheckTime time.Duration
	// Stall is how much too late this process has run the checks.
	Stall time.Duration
}

// Member is one member in a [View]. The fields have the meaning that package prober gives them.
type Member struct {
	Endpoint string
	ID       membership.ID

	Healthy, Suspect, Ejected, Excluded bool
	AnswersPings, IgnoresPings          bool
	// ExpectedBack is set for an excluded member that still belongs to the cluster. The incident lasts until it returns.
	ExpectedBack bool
}

// nameOf returns what the log calls a member. That is its endpoint, unless it shares that with others.
func (v View) nameOf(m Member) string {
	for _, other := range v.Members {
		if other.Endpoint == m.Endpoint && other.ID != m.ID {
			return fmt.Sprintf("%v at %s", m.ID, m.Endpoint)
		}
	}
	return m.Endpoint
}

// describeLeader returns the ID of the leader, with its endpoint if it has one.
func (v View) describeLeader() string {
	for _, m := range v.Members {
		if m.ID == v.Leader {
			return fmt.Sprintf("%v at %s", m.ID, m.Endpoint)
		}
	}
	return v.Leader.String()
}
