package picker

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/report"
	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// CauseCannotConnect means that a member passes its quorum checks, but the client has had no working connection to it
// for 3 s. The checks use a separate connection, which may have been opened before the problem began. Look for an
// expired client certificate, wrong DNS records, a firewall or a connection limit.
const CauseCannotConnect prober.Cause = report.CauseCannotConnect

// CausePolicyReplaced means that a later dial option has replaced the service config that selects this policy, so the
// client does not fail over. Use client.New, or put client.DialOptions after grpc.WithDefaultServiceConfig.
const CausePolicyReplaced prober.Cause = report.CausePolicyReplaced

// Snapshot returns the health of the members as the policy of conn sees it. If the latest quorum checks are not recent,
// it starts new ones and waits for up to 750 ms, or until ctx ends. A healthy member whose check is still outstanding
// then is reported as [prober.Unknown].
//
// The result is nil if conn is closed or was not set up with this policy. If a later dial option has replaced the
// policy, the result holds only the warning [CausePolicyReplaced].
//
// Snapshot normally finds the policy of a clientv3 channel directly. On other channels it starts an RPC that the policy
// intercepts, and which the channel's interceptors see as a failed call.
func Snapshot(ctx context.Context, conn grpc.ClientConnInterface) *prober.Snapshot {
	return report.Read(ctx, conn, func(r route.Report) *prober.Snapshot { return r.Current(ctx) })
}

// LastSnapshot is like [Snapshot], but neither starts quorum checks nor waits for them. The state of a member with
// [prober.Member.Outdated] set can be up to 20 s old.
func LastSnapshot(ctx context.Context, conn grpc.ClientConnInterface) *prober.Snapshot {
	return report.Read(ctx, conn, route.Report.Last)
}

// Metrics returns Prometheus collectors that cover all channels with this policy in the process. The caller registers
// them.
func Metrics() []prometheus.Collector {
	return append([]prometheus.Collector{route.Departures, send.RepeatedReads, report.Gauges}, incident.Metrics()...)
}
