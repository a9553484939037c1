package healthsvc

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/membership"
)

// ErrNoShim: something answers, but it sends no heartbeats.
var ErrNoShim = errors.New("no shim there")

// Follow listens to etcd.quorum on conn and hands each heartbeat to each, until ctx or the stream
// ends; it returns why. interval is when the next one is due. A server without heartbeats ends it
// with [ErrNoShim].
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

// FollowSparsely is like [Follow], for a caller that can learn late that the shim has fallen silent. Changes still
// arrive at once, but heartbeats are more than a second apart. Older shims send them at the usual interval.
func FollowSparsely(ctx context.Context, conn grpc.ClientConnInterface, each func(r membership.Report, interval time.Duration)) error {
	return Follow(metadata.AppendToOutgoingContext(ctx, headerSparse, "1"), conn, each)
}

// noShim finds out whether err says that the server has no such service.
func noShim(err error) error {
	if status.Code(err) == codes.Unimplemented {
		return fmt.Errorf("%w: %w", ErrNoShim, err)
	}
	return err
}
