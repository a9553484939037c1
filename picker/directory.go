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
// It counts as [prober.Handle.NoteInterest], and after a rest waits up to 750 ms for a round of checks.
// For a client of clientv3 that has this policy, it makes no call.
func Snapshot(ctx context.Context, conn grpc.ClientConnInterface) *prober.Snapshot {
	if channel, ok := conn.(*grpc.ClientConn); ok {
		channel.Connect() // An idle channel has no policy.
		if channel.GetState() == connectivity.Shutdown {
			return nil
		}
		if report, listed := reports.Load(channel.CanonicalTarget()); listed {
			return report.(*clientReport).current(ctx)
		}
	}
	return route.Snapshot(ctx, conn)
}
