package healthsvc

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/membership"
)

// ErrNoShim means that the server responded but is not a shim. An etcd member without an embedded shim is such a
// server. Test for it with [errors.Is].
var ErrNoShim = errors.New("no shim there")

// Follow watches the service [Quorum] on conn, and calls the callback for every heartbeat, on the calling
// goroutine. The callback receives the shim's report and the interval within which the next heartbeat is due. A
// slow callback can miss intermediate states.
//
// Follow blocks until ctx is done or the stream fails, and always returns an error. That is [ErrNoShim] if the
// server is not a shim, and otherwise the stream's error, which has the gRPC code Canceled if ctx was canceled.
// Follow does not reconnect, and has no timeout for an overdue heartbeat. Both are left to the caller.
func Follow(ctx context.Context, conn grpc.ClientConnInterface, each func(r membership.Report, interval time.Duration)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := healthpb.NewHealthClient(conn).Watch(ctx, &healthpb.HealthCheckRequest{Service: Quorum})
	if err != nil {
		return err
	}
	for {
		resp, err := stream.Recv()
		if err != nil {
			return noShim(err)
		}
		r, interval, ok := decode(resp)
		if !ok {
			return fmt.Errorf("%w: %s is %v, without a heartbeat", ErrNoShim, Quorum, resp.GetStatus())
		}
		each(r, interval)
	}
}

// noShim finds out whether err says that the server has no such service.
func noShim(err error) error {
	if status.Code(err) == codes.Unimplemented {
		return fmt.Errorf("%w: %w", ErrNoShim, err)
	}
	return err
}
