package picker

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/report"
	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/prober"
)

// CauseCannotConnect means that a member passes its checks, but that the client has no connection to it. A typical reason
// is an expired certificate, which the checks do not notice because their connections were made before.
const CauseCannotConnect prober.Cause = report.CauseCannotConnect

// CausePolicyReplaced means that a later dial option has replaced the service config that selects this policy.
const CausePolicyReplaced prober.Cause = report.CausePolicyReplaced

// Snapshot returns what the policy of conn knows about the members, or nil if conn has another policy.
// It has the members checked unless they just have been, and waits up to 750 ms for that.
// For a client of clientv3 that has this policy, it makes no call.
func Snapshot(ctx context.Context, conn grpc.ClientConnInterface) *prober.Snapshot {
	return report.Read(ctx, conn, func(r route.Report) *prober.Snapshot { return r.Current(ctx) })
}

// LastSnapshot is like [Snapshot], but has no member checked and does not wait. Members that are [prober.Member.Outdated]
// may have failed up to 20 s ago.
func LastSnapshot(ctx context.Context, conn grpc.ClientConnInterface) *prober.Snapshot {
	return report.Read(ctx, conn, route.Report.Last)
}

// Metrics returns the collectors for all policies in the process.
func Metrics() []prometheus.Collector {
	return []prometheus.Collector{route.Departures, send.RepeatedReads, report.Gauges}
}
