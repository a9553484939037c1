package healthsvc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v4"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// maxDrains limits the clients that hold a drain at one time. It is separate from maxListeners,
// so that a full server can be drained.
const maxDrains = 100

// headerHoldDrain must be 1 in a Watch request of [Drain], so that no monitor drains a member by accident.
const headerHoldDrain = "etcd-hold-drain"

// Draining reports whether a client is draining the member, by keeping a Watch of [Drain] open. The drain takes effect
// when the caller sets Draining in the state that it passes to [Server.Publish].
func (s *Server) Draining() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.drains > 0
}

// SetDrainPolicy sets which clients may start a drain. Unless log is nil, it receives the
// address and certificate name of each client that drains the member or is refused.
func (s *Server) SetDrainPolicy(policy DrainPolicy, log *slog.Logger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drainPolicy, s.drainLog = policy, log
}

// beginDrain drains the member on behalf of c, until end is called.
func (s *Server) beginDrain(c caller) (end func(), err error) {
	s.mu.Lock()
	log := cmp.Or(s.drainLog, slog.New(slog.DiscardHandler))
	if err = s.mayDrain(c); err == nil {
		s.drains++
	}
	s.mu.Unlock()

	log = log.With("client", c.address, "cn", c.commonName)
	if err != nil {
		s.refusalLog.Do(func() { log.Warn("drain refused", "reason", status.Convert(err).Message(), "event", "drain_refused") })
		return nil, err
	}
	log.Warn("drain started", "event", "drain_started")
	began := time.Now()
	return func() {
		s.mu.Lock()
		s.drains--
		s.mu.Unlock()
		log.Info("drain ended", "after", time.Since(began).Round(time.Millisecond), "event", "drain_ended")
	}, nil
}

// mayDrain returns the reason to refuse c, if there is one. Callers hold mu.
func (s *Server) mayDrain(c caller) error {
	if !s.drainPolicy.allows(c) {
		return status.Errorf(codes.PermissionDenied,
			"%s at %s may not drain this member: its shim has --allow-drain=%s; for local, connect over TCP on the member's host, "+
				"as root or as the shim's user; for verified or cn=NAME in --allow-drain, use a client certificate of its "+
				"--trusted-ca-file; SIGTERM to the shim always drains",
			c.origin.name, c.address, strings.Join(s.drainPolicy.rules(), ","))
	}
	if !c.declaresDrain {
		return status.Errorf(codes.InvalidArgument, "a Watch of %s drains the member: send the header '%s: 1' to do so, or use Check to observe a drain",
			Drain, headerHoldDrain)
	}
	if s.drains >= maxDrains {
		return status.Errorf(codes.ResourceExhausted, "%d clients already drain this member", maxDrains)
	}
	return nil
}

// HoldDrain drains the member of the shim at conn: the shim tells clients to move to other members. It blocks until
// ctx is done, and then releases the drain and returns nil. It neither transfers the leadership nor checks that the
// other members form a quorum. The command "quorumshim drain" does both.
//
// If the shim is unreachable or restarts, HoldDrain retries with backoff. It calls began each time the shim
// confirms the drain, which can be more than once. It returns [ErrNoShim] if the server does not support drains,
// and an error with the gRPC code PermissionDenied if the shim does not allow this client to drain (see
// [DrainPolicy]).
func HoldDrain(ctx context.Context, conn grpc.ClientConnInterface, began func()) error {
	retries := backoff.NewExponentialBackOff(backoff.WithInitialInterval(50*time.Millisecond),
		backoff.WithMaxInterval(time.Second), backoff.WithMaxElapsedTime(0))
	err := backoff.Retry(func() error {
		err := watchDrain(ctx, conn, func() {
			retries.Reset()
			began()
		})
		if errors.Is(err, ErrNoShim) || status.Code(err) == codes.PermissionDenied {
			return backoff.Permanent(err)
		}
		return err
	}, backoff.WithContext(retries, ctx))
	if errors.Is(err, ctx.Err()) {
		return nil
	}
	return err
}

// watchDrain holds one stream open, and returns why it ended.
func watchDrain(ctx context.Context, conn grpc.ClientConnInterface, began func()) error {
	ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(ctx, headerHoldDrain, "1"))
	defer cancel()
	stream, err := healthpb.NewHealthClient(conn).Watch(ctx, &healthpb.HealthCheckRequest{Service: Drain}, grpc.WaitForReady(true))
	if err != nil {
		return noShim(err)
	}
	for {
		answer, err := stream.Recv()
		if err != nil {
			return noShim(err)
		}
		switch answer.GetStatus() {
		case healthpb.HealthCheckResponse_SERVING:
			began()
		case healthpb.HealthCheckResponse_SERVICE_UNKNOWN:
			return fmt.Errorf("%w that knows %s", ErrNoShim, Drain)
		}
	}
}
