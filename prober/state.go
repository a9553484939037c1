package prober

// State is the prober's verdict on a member.
type State string

const (
	// Unknown means that there is nothing to compare the member with: it is new, or no member has passed for seconds.
	Unknown State = "unknown"
	// Healthy means that the member passed the latest round that counted.
	Healthy State = "healthy"
	// Suspect means that it missed that round. It is healthy again after one pass.
	Suspect State = "suspect"
	// Unhealthy means that it has missed rounds that another member passed for longer than the stall tolerance.
	Unhealthy State = "unhealthy"
	// Excluded means that it should get no calls whatever its checks say: it is a learner, drains, is corrupt, was
	// removed, or belongs to another cluster.
	Excluded State = "excluded"
)
