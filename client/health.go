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

// Member is what a client knows about one member: its [State], since when and why, and whether it leads.
type Member = prober.Member

// State says whether a member gets calls.
type State = prober.State

// The states of a [Member]. Suspect, unhealthy and excluded members get no new calls while another one is usable.
const (
	Healthy   = prober.Healthy   // It has passed its latest quorum check.
	Suspect   = prober.Suspect   // It has missed a check that another member passed.
	Unhealthy = prober.Unhealthy // It has missed several, and its reads and streams have moved.
	Excluded  = prober.Excluded  // It is a learner, drains, is corrupt, was removed or belongs to another cluster.
	Unknown   = prober.Unknown   // It cannot be compared: it is new or the only one, or no member has had a quorum for seconds.
)

// Warning says why failover or leader routing cannot work, and what to do about it.
type Warning = prober.Warning

// Health returns what the client knows about its endpoints, sorted by address. An endpoint that
// several members share is replaced by those members. It is empty for a client that is closed, or was made
// without [New] or [DialOptions].
//
// It makes no call through the client. The answer is current: it has the members checked unless
// that has just happened or shims speak for them, and waits for the result. That usually takes a
// round trip, and at most 750 ms.
func Health(cli *clientv3.Client) []Member { return slices.Clone(snapshot(cli.Ctx(), cli).Members) }

// Warnings returns the reasons why the client is not fully protected, at most one per cause. They
// are found in the background, so a new client may have none yet. Like [Health], it can wait briefly,
// and is empty for a client that is closed or was made without this package.
func Warnings(cli *clientv3.Client) []Warning { return slices.Clone(snapshot(cli.Ctx(), cli).Warnings) }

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

// Metrics are to be registered once, for all clients of the process:
//
//	prometheus.MustRegister(client.Metrics()...)
//
// A scrape has the members checked, as a call of [Health] does.
func Metrics() []prometheus.Collector { return picker.Metrics() }
