package verdict

import (
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/warn"
)

// maxDiscoveryRTT lets the handshake, a login and the member list fit into the 3 s of docs/topologies.md.
const maxDiscoveryRTT = 500 * time.Millisecond

// JustifiedWarnings returns the causes that are true of the set-up of a seed.
func JustifiedWarnings(plan draw.Plan) (causes []prober.Cause) {
	if plan.Members == 1 {
		causes = append(causes, "single_member", "single_endpoint")
	}
	if plan.Obstacle.PreventsConnections() {
		causes = append(causes, "discovery_failed", "cannot_connect", "members_unreachable")
	}
	if plan.Obstacle == draw.CertificateExpired && (plan.Entry == draw.Gateway || plan.Entry == draw.GRPCGateway) {
		causes = append(causes, "certificate_expiry") // The gateway's --cert is the one that expires.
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
	if plan.StreamLimit > 0 {
		causes = append(causes, "stream_limit")
	}
	if plan.Life.Stranger {
		causes = append(causes, "mixed_clusters") // The name leads to both clusters until DNS follows the member.
	}
	if plan.Has(draw.Replacement) {
		causes = append(causes, prober.CauseLeaderNotListed) // The new member is among no client's endpoints.
	}
	return causes
}
