package picker

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/prober"
)

const (
	// pingAfter is how long a connection with calls in flight may be silent. With pingTimeout and the time
	// to connect again, a dead one is left well within 15 s.
	pingAfter   = 8 * time.Second
	pingTimeout = time.Second
)

// liveness finds out whether a data connection still works, which the checks of its member cannot show.
// HTTP/2 keepalive can only close a connection, also when a new one would be just as silent.
type liveness struct {
	sent         time.Time       // When the latest ping was.
	ping         context.Context // It ends with the answer. Nil before the first.
	cancel       context.CancelFunc
	failing      bool // The member was failing at the last step.
	unresponsive bool
}

func (l *liveness) awaitsAnswer() bool { return l.ping != nil && l.ping.Err() == nil }

func (l *liveness) reset() {
	if l.cancel != nil {
		l.cancel()
	}
	*l = liveness{}
}

// silentSince is when the connection last received a byte, or the latest ping was sent.
func (l *liveness) silentSince(conn *route.Conn) time.Time {
	if received := conn.LastReceived(); received.After(l.sent) {
		return received
	}
	return l.sent
}

// advance reports whether to send a ping now. One goes out with each ejection too: after an outage,
// TCP's backoff can keep the connection silent for long after its member has passed a check.
func (l *liveness) advance(now time.Time, conn *route.Conn, failing bool, wake *route.Schedule) (ping bool) {
	ejected := failing && !l.failing
	l.failing = failing
	if l.awaitsAnswer() {
		l.unresponsive = !wake.WaitUntil(l.silentSince(conn).Add(pingTimeout))
		return false
	}
	l.unresponsive = false
	if silent := conn.Busy() && !wake.WaitUntil(l.silentSince(conn).Add(pingAfter)); !ejected && !silent {
		wake.WaitUntil(now.Add(pingAfter)) // New calls do not wake the policy.
		return false
	}
	l.sent = now
	l.ping, l.cancel = context.WithCancel(context.Background())
	wake.WaitUntil(now.Add(pingTimeout))
	return true
}

// ping returns when the peer has answered in any way. It needs neither a quorum nor a login.
func ping(ctx context.Context, ready balancer.Picker) {
	withConn(ctx, ready, func(conn grpc.ClientConnInterface) {
		_, _ = healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{})
	})
}

// checkConnections pings silent connections, and replaces an unresponsive one once a new one works.
func (e *endpointSet) checkConnections(now time.Time, snapshot *prober.Snapshot, wake *route.Schedule) {
	for i, s := range e.slots {
		failing := isFailing(s.healthAmong(e.slots, snapshot))
		if s.isReady() && s.liveness.advance(now, s.conn, failing, wake) {
			ctx, answered, ready := s.liveness.ping, s.liveness.cancel, s.state.Picker
			e.calling.Go(func() {
				defer e.changed()
				defer answered()
				ping(ctx, ready)
			})
		}
		switch spare := s.spare; {
		case !s.liveness.unresponsive || failing:
			s.dropSpare()
		case spare == nil:
			s.spare = e.newSlot(s.endpoint, s.origin) // Its state listener causes the next step.
		case spare.isUsable(e.adoption.offered):
			e.slots[i], s.spare = spare, nil
			s.close()
		}
	}
}
