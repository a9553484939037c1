package admin

import (
	"cmp"
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
)

// State summarizes a member's health.
type State string

// The states of a member.
const (
	Healthy   State = "healthy"   // It has quorum and accepts writes, or is a learner that answers.
	Suspect   State = "suspect"   // It has only just lost quorum, as in an election.
	Unhealthy State = "unhealthy" // It is unreachable, has lost quorum for longer, has an alarm, or has split off.
	Draining  State = "draining"  // Its shim tells clients to move away.
)

// ShimLocation says where a member's shim was found.
type ShimLocation int

// The places of a shim.
const (
	NoShim    ShimLocation = iota
	Sidecar                // A separate process, on the shim port.
	InProcess              // Inside etcd, on the client port.
)

// Shim is the result of the search for a member's shim.
type Shim struct {
	Location ShimLocation
	Address  endpoint.Endpoint // With NoShim, where it was sought.
	Err      error             // Why a search found none.
}

// Member is what a survey has found out about one member. A zero value means unknown.
type Member struct {
	Endpoint   endpoint.Endpoint   // Where it was queried.
	ClientURLs []endpoint.Endpoint // Set only by SurveyCluster.
	Name       string
	ID         membership.ID
	Cluster    membership.ID
	Version    string
	Learner    bool
	Leader     membership.ID
	Term       uint64

	State        State
	Reason       string
	Reachable    bool // It answered a serializable read.
	AnswersPings bool
	Serving      bool
	Quorum       bool // It passed our own quorum check.

	Observed    time.Time // When its answers were complete. Other members may have taken longer.
	Since       time.Time // When it entered State. Only a shim knows.
	Checked     time.Time // When the latest successful quorum check began.
	RoundTrip   time.Duration
	DiskLatency time.Duration
	SlowDisk    bool

	Shim     Shim
	Warnings []healthsvc.Warning

	roster   membership.Roster // Its own member list, if it has quorum.
	outvoted bool              // Its quorum is not that of the cluster: see markSplit.
}

// HasEndpoint is false for a member that was added to the cluster and has not started.
func (m Member) HasEndpoint() bool { return m.Endpoint != endpoint.Endpoint{} }

// IsLeader reports whether m is the leader and has quorum.
func (m Member) IsLeader() bool { return m.Quorum && m.Leader != 0 && m.Leader == m.ID }

// String returns the member's name, or else its ID or endpoint.
func (m Member) String() string {
	switch {
	case m.Name != "":
		return m.Name
	case m.ID != 0:
		return m.ID.String()
	case m.HasEndpoint():
		return m.Endpoint.String()
	}
	return ""
}

// observation holds the answers of a member and its shim.
type observation struct {
	at       time.Time
	direct   healthsvc.State // Our own check.
	reported healthsvc.State // The shim's report, or without a shim the same as direct.
	shim     Shim
	roster   membership.Roster

	answersPings bool
}

// assess combines the answers. Where they differ our own check wins, because the shim may not have
// noticed yet that its member is down or back, and without a login it may name a former leader.
func assess(m Member, o observation) Member {
	direct, reported := o.direct, o.reported
	m.Observed = o.at
	responder := cmp.Or(direct.Member, reported.Member)
	if m.ID != 0 && responder != 0 && responder != m.ID {
		// Several members can advertise one URL. Using this shim would drain the wrong one.
		m.State, m.Reason = Unhealthy, fmt.Sprintf("member %v answers at its client URL", responder)
		return m
	}
	m.ID, m.Cluster = cmp.Or(m.ID, responder), cmp.Or(direct.Cluster, reported.Cluster)
	m.Leader, m.Term = cmp.Or(direct.Leader, reported.Leader), cmp.Or(direct.Term, reported.Term)
	m.Version, m.Learner = direct.Version, reported.Learner
	m.State, m.Reason = o.state(), cmp.Or(reported.Why(), direct.Reason)
	m.Reachable = direct.Read
	m.AnswersPings = o.answersPings
	m.Quorum, m.Serving = direct.Quorum, o.isServing()
	m.Since, m.Checked = reported.Since, reported.Checked
	m.RoundTrip, m.DiskLatency = reported.RoundTrip, reported.DiskLatency
	m.Shim, m.Warnings, m.roster = o.shim, o.warnings(), o.roster
	return m
}

func (o observation) isServing() bool {
	if !o.direct.Read || o.reported.Draining || o.direct.Corrupt || o.reported.Corrupt {
		return false
	}
	return o.direct.Serving || o.reported.Serving
}

func (o observation) state() State {
	switch {
	case o.reported.Draining:
		return Draining
	case !o.direct.Read, len(o.direct.Alarms) > 0, len(o.reported.Alarms) > 0:
		return Unhealthy
	case o.direct.Quorum, o.reported.Learner:
		return Healthy
	case o.isServing():
		return Suspect
	default:
		return Unhealthy
	}
}
