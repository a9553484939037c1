package report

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

// directory holds the *Report of each clientv3 channel under its target, which clientv3 makes unique for every client.
//
// In gRPC, the only way from a channel to its policy is a call. The application's interceptors would see that call, and
// count it as failed. The directory avoids it for the channels of clientv3.
var directory sync.Map

// List enters the report into the directory, if the target is that of a clientv3 channel. Other targets need not be unique.
func (r *Report) List(target string) {
	if strings.HasPrefix(target, compat.TargetPrefix) {
		directory.Store(target, r)
	}
}

// Unlist removes the report from the directory. It leaves another report with the same target alone.
func (r *Report) Unlist(target string) { directory.CompareAndDelete(target, r) }

// Read finds the report of a channel, and returns what read gets from it. It returns nil if the channel is closed or has
// another policy. For a channel that is not in the directory it makes a call, which the policy intercepts.
func Read(ctx context.Context, conn grpc.ClientConnInterface, read func(route.Report) *prober.Snapshot) *prober.Snapshot {
	if channel, ok := conn.(*grpc.ClientConn); ok {
		channel.Connect() // An idle channel has no policy, and so no report.
		if channel.GetState() == connectivity.Shutdown {
			return nil
		}
		if report, listed := directory.Load(channel.CanonicalTarget()); listed {
			return read(report.(*Report))
		}
	}
	return route.Snapshot(ctx, conn, read)
}
