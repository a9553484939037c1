package healthsvc

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// Draining reports whether somebody watches [Drain].
func (s *Server) Draining() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for l := range s.listeners {
		if l.service == Drain {
			return true
		}
	}
	return false
}

// mayDrain refuses clients that could be anybody.
func mayDrain(ctx context.Context) error {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return status.Error(codes.PermissionDenied, "only clients with an address may drain a member")
	}
	if tls, ok := p.AuthInfo.(credentials.TLSInfo); ok && len(tls.State.VerifiedChains) > 0 {
		return nil
	}
	if from := ip(p.Addr); from.IsLoopback() || from.IsValid() && from == ip(p.LocalAddr) {
		return nil
	}
	return status.Errorf(codes.PermissionDenied, "%v may not drain this member: do it on the member's host, or with a client certificate that the shim verifies (--trusted-ca-file)", p.Addr)
}

// HoldDrain makes the member of the shim at conn drain until ctx ends, also past restarts of the shim. It calls
// began each time that the shim says so. An error is the shim's refusal.
func HoldDrain(ctx context.Context, conn grpc.ClientConnInterface, began func()) error {
	for ctx.Err() == nil {
		stream, err := healthpb.NewHealthClient(conn).Watch(ctx, &healthpb.HealthCheckRequest{Service: Drain}, grpc.WaitForReady(true))
		for err == nil {
			var answer *healthpb.HealthCheckResponse
			if answer, err = stream.Recv(); err == nil && answer.GetStatus() == healthpb.HealthCheckResponse_SERVING {
				began()
			} else if err == nil && answer.GetStatus() == healthpb.HealthCheckResponse_SERVICE_UNKNOWN {
				return fmt.Errorf("%w that knows %s", ErrNoShim, Drain)
			}
		}
		if code := status.Code(err); code == codes.PermissionDenied || code == codes.Unimplemented {
			return noShim(err)
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
		}
	}
	return nil
}
