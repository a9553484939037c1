package verdict

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/warn"
)

// maxDiscoveryRTT lets the handshake, a login and the member list fit into the 3 s of docs/topologies.md.
const maxDiscoveryRTT = 500 * time.Millisecond

// JustifiedWarnings returns the causes that are true of the set-up of a seed, and those that are known to be false in it.
func JustifiedWarnings(plan draw.Plan) []prober.Cause {
	return slices.Concat(trueWarnings(plan), knownFalseWarnings(plan))
}

func trueWarnings(plan draw.Plan) (causes []prober.Cause) {
	if plan.Members == 1 {
		causes = append(causes, "single_member", "single_endpoint")
	}
	if plan.Obstacle.PreventsConnections() {
		causes = append(causes, "discovery_failed", "cannot_connect", "members_unreachable")
	}
	if plan.Auth && plan.Topology.Shared() && plan.RTT > maxDiscoveryRTT {
		causes = append(causes, "discovery_failed")
	}
	if connectsLate(plan) && plan.Obstacle.PreventsConnections() {
		causes = append(causes, prober.CauseChecksFail)
	}
	if plan.Has(draw.Outage) && plan.Topology.Shared() && plan.Faults[0].For > warn.RestartTime {
		causes = append(causes, "discovery_failed")
	}
	if plan.Life.Stranger {
		causes = append(causes, "mixed_clusters") // The name leads to both clusters until DNS follows the member.
	}
	if plan.Has(draw.Replacement) {
		causes = append(causes, prober.CauseLeaderNotListed) // The new member is among no client's endpoints.
	}
	return causes
}

// knownFalseWarnings take an unusual deployment or several faults together, and calls keep working in each. So the product
// has no rule for them.
func knownFalseWarnings(plan draw.Plan) (causes []prober.Cause) {
	// A member that lags rejects the first token after a restore. An idle client asks for the leader again only after its
	// warning is due. So can a busy one whose members are far apart, if its logins still back off from an earlier outage.
	logsInLate := plan.Has(draw.Outage) && plan.Peers.RTT > draw.MaxNearRTT
	restoreVoidsTokens := plan.Auth && plan.Life.Event == draw.Restore
	if restoreVoidsTokens && (plan.Habits.Health.Idle || logsInLate) {
		causes = append(causes, prober.CauseLeaderUnknown)
	}
	// A distant client accepts no heartbeat until it knows the RTT, and only a shim can name the leader to a gateway without a user.
	if plan.Auth && plan.Shims && plan.RTT > maxDiscoveryRTT {
		causes = append(causes, prober.CauseLeaderUnknown)
	}
	// After a restore with new IDs, a shim keeps the old ones until it has logged in again. They contradict those in the
	// metrics, and those that a client hears from the members.
	getsNewIDs := plan.Life.Event == draw.Restore && plan.Life.Options.NewClusterID
	if getsNewIDs && plan.Auth && plan.Shims {
		causes = append(causes, "no_metrics", "mixed_clusters")
	}
	// Until DNS follows a member that has moved, the client can see only the cluster of one at its old address.
	if plan.Life.Stranger {
		causes = append(causes, "single_member")
	}
	// The gateway's first survey of a distant member does not fit into its time, if it has to log in.
	isSlowSurvey := plan.Members == 1 && plan.Auth && plan.RTT > maxDiscoveryRTT
	// If no survey of the only member falls between two outages, discovery takes them for a single long one.
	joinsOutages := plan.Members == 1 && len(plan.Faults) > 1 && !plan.Timers.AreDefault()
	if isSlowSurvey || joinsOutages {
		causes = append(causes, "discovery_failed")
	}
	return causes
}
