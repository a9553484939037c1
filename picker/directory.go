package picker

import (
	"context"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/prober"
)

// reports holds a *clientReport by target, for the channels of clientv3, which gives each client its own.
// gRPC offers no other way from a channel to its policy than a call, and the application's interceptors would see that.
var reports sync.Map

func listReport(target string, report *clientReport) {
	if strings.HasPrefix(target, compat.TargetPrefix) {
		reports.Store(target, report)
	}
}

func unlistReport(target string, report *clientReport) { reports.CompareAndDelete(target, report) }

// Snapshot returns what the policy of conn knows about the members, or nil if conn has another policy.
// It has the members checked unless they just have been, and waits up to 750 ms for that.
// For a client of clientv3 that has this policy, it makes no call.
func Snapshot(ctx context.Context, conn grpc.ClientConnInterface) *prober.Snapshot {
	return readReport(ctx, conn, func(r route.Report) *prober.Snapshot { return r.Current(ctx) })
}

// LastSnapshot is like [Snapshot], but has no member checked and does not wait. Members that are [prober.Member.Outdated]
// may have failed up to 20 s ago.
func LastSnapshot(ctx context.Context, conn grpc.ClientConnInterface) *prober.Snapshot {
	return readReport(ctx, conn, route.Report.Last)
}

func readReport(ctx context.Context, conn grpc.ClientConnInterface, read func(route.Report) *prober.Snapshot) *prober.Snapshot {
	if channel, ok := conn.(*grpc.ClientConn); ok {
		channel.Connect() // An idle channel has no policy.
		if channel.GetState() == connectivity.Shutdown {
			return nil
		}
		if report, listed := reports.Load(channel.CanonicalTarget()); listed {
			return read(report.(*clientReport))
		}
	}
	return route.Snapshot(ctx, conn, read)
}
