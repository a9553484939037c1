package prober

// State is the health of a member. It results from quorum checks, which are linearizable reads that succeed only if the
// member can reach a quorum. A failed or late check counts against a member only if another member passes at the same
// time.
type State string

const (
	// Unknown means that the member's health could not be determined. It has not been checked yet, no member has had a
	// quorum for 5 s, or the endpoints disagree about the cluster. Package client also reports it for a client's only
	// member, and for a member that is too slow to answer the check for a health report. Clients send calls to such a
	// member.
	Unknown State = "unknown"
	// Healthy means that the member has passed a quorum check, and that no failure has counted against it since.
	// Members therefore stay healthy for up to 5 s while all of them fail, as in an election.
	Healthy State = "healthy"
	// Suspect means that the member has missed a quorum check that another member passed, but has not been ejected.
	// Clients send new calls to other members if they can. One successful check makes it healthy again.
	Suspect State = "suspect"
	// Unhealthy means that the member is ejected, because it has kept missing quorum checks for the stall tolerance
	// while another member passed them. Clients move their calls and streams to other members. It becomes healthy when
	// it passes again, but a flapping member must first keep passing for up to a minute. Package client also reports
	// this state for a member to which it cannot connect.
	Unhealthy State = "unhealthy"
	// Excluded means that clients avoid the member even if it passes its checks. It is a learner, is being drained, has
	// a CORRUPT alarm, was removed from the cluster, or belongs to another cluster.
	Excluded State = "excluded"
)
