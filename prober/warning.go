package prober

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
	// CauseLeaderNotListed means that the leader is not among the endpoints, so writes go through followers.
	CauseLeaderNotListed Cause = "leader_not_listed"
	// CauseUnknownUser means that the client certificate names no etcd user, so etcd logs an error for every check.
	CauseUnknownUser Cause = "unknown_user"
)
