package client

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/picker"
	"github.com/quorumwise/quorumwise/prober"
)

// Member is what a client knows about one etcd member. Most programs need only these of the fields of [prober.Member]:
//
//   - Endpoint is the member's address.
//   - State is its [State], and Since is the time at which it entered that state or, if it is unhealthy, first missed a check.
//   - Reason is a string that says why the member is not healthy.
//   - Leads is true if the member is the last known leader, even if it has failed since.
type Member = prober.Member

// State is the client's view of a member's health. It prints as a lowercase word, such as "healthy".
type State = prober.State

// These are the states of a [Member]. New calls go to healthy and unknown members, and to the others only as a last resort.
const (
	// Healthy means that the member passes its quorum checks. If all members miss them, as in an election, it stays
	// healthy for up to 5 s.
	Healthy = prober.Healthy
	// Suspect means that the member has missed a check that another member passed. Reads and watches leave it.
	// This is common under load, and needs no action.
	Suspect = prober.Suspect
	// Unhealthy means that the member is ejected, because it has missed its checks for the stall tolerance or the
	// client cannot connect to it. All its remaining streams move to another member.
	Unhealthy = prober.Unhealthy
	// Excluded means that the member should not be used even if it responds. It is a learner, is being drained for
	// maintenance, has a CORRUPT alarm, was removed from the cluster, or belongs to another cluster.
	Excluded = prober.Excluded
	// Unknown means that the client cannot compare the member with others. The member is new or is the only endpoint,
	// no member has had a quorum for several seconds, or the endpoints lead to several clusters.
	Unknown = prober.Unknown
)

// Health returns the state of each member that the client knows, sorted by address. If several members share an
// endpoint, such as a load balancer, the result lists those members in its place. The result is empty if the client is
// closed, or was created without [New] or [DialOptions].
//
// Unless the client has recent results from its own checks or from shims, Health checks the members first. So it can
// block, usually for one round trip and at most for 750 ms. The client's interceptors do not see those checks.
func Health(cli *clientv3.Client) []Member { return slices.Clone(snapshot(cli.Ctx(), cli).Members) }

// noPolicy is the snapshot of a client that is closed, or was made without this package.
var noPolicy = &prober.Snapshot{}

// snapshotTimeout is a backstop for finding the policy of a channel. It must exceed the 750 ms for which the policy's report
// waits for a round of checks (maxWait in picker/internal/report), or it would cut that wait short.
const snapshotTimeout = time.Second

func snapshot(ctx context.Context, cli *clientv3.Client) *prober.Snapshot {
	if cli.ActiveConnection() == nil {
		return noPolicy
	}
	ctx, cancel := context.WithTimeout(ctx, snapshotTimeout)
	defer cancel()
	if s := picker.Snapshot(ctx, cli.ActiveConnection()); s != nil {
		return s
	}
	return noPolicy
}

// Metrics returns the Prometheus collectors for the members' states, the failovers, their cost and the warnings. They cover all
// clients of the process, so register them once:
//
//	prometheus.MustRegister(client.Metrics()...)
//
// A scrape checks the members first, as [Health] does.
func Metrics() []prometheus.Collector { return picker.Metrics() }
