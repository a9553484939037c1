package picker

import (
	"context"
	"slices"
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
	// pingInOutageAfter lets an ordinary election pass without pings.
	pingInOutageAfter = 2 * time.Second
	// spareWait is how much later than a new connection the old one may answer, when their member resumes.
	spareWait = 250 * time.Millisecond
)

// liveness finds out whether a data connection still works, which the checks of its member cannot show.
// HTTP/2 keepalive can only close a connection, also when a new one would be just as silent.
type liveness struct {
	sent         time.Time       // When the latest ping was.
	ping         context.Context // It ends with the answer. Nil before the first.
	cancel       context.CancelFunc
	doubts       doubts // As of the last step.
	unresponsive bool
	answered     time.Time // Since when it has answered while another connection does not, or zero.
}

// doubts are the reasons to ping a connection that has not been silent for long. Each causes one ping.
type doubts struct {
	ejected bool // After an outage, TCP's backoff can keep it silent for long after its member has passed a check.
	outage  bool // Without a quorum, the checks do not tell a member that answers from one that is out of reach.
	others  bool // What has killed another connection, such as a NAT, has often killed all.
}

func (d doubts) addTo(earlier doubts) bool {
	return d.ejected && !earlier.ejected || d.outage && !earlier.outage || d.others && !earlier.others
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

// observe takes in the answer to a ping, or its timeout.
func (l *liveness) observe(conn *route.Conn, wake *route.Schedule) {
	l.unresponsive = l.awaitsAnswer() && !wake.WaitUntil(l.silentSince(conn).Add(pingTimeout))
}

// advance reports whether to send a ping now.
func (l *liveness) advance(now time.Time, conn *route.Conn, d doubts, wake *route.Schedule) (ping bool) {
	newDoubt := d.addTo(l.doubts)
	if l.doubts = d; l.unresponsive || !d.others {
		l.answered = time.Time{}
	}
	if l.awaitsAnswer() {
		return false
	}
	if d.others && !newDoubt && l.answered.IsZero() {
		l.answered = now
	}
	if silent := conn.IsOwedAnAnswer() && !wake.WaitUntil(l.silentSince(conn).Add(pingAfter)); !newDoubt && !silent {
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
	for _, s := range e.slots {
		s.liveness.observe(s.conn, wake)
	}
	outage := !snapshot.Lost.IsZero() && !wake.WaitUntil(snapshot.Lost.Add(pingInOutageAfter))
	someIsSilent := slices.ContainsFunc(e.slots, func(s *slot) bool { return s.liveness.unresponsive })
	for i, s := range e.slots {
		failing := isFailing(s.healthAmong(e.slots, snapshot))
		if s.isReady() && s.liveness.advance(now, s.conn, doubts{ejected: failing, outage: outage, others: someIsSilent}, wake) {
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
		case !spare.isUsable(e.adoption.offered):
		case spare.usableSince.IsZero():
			spare.usableSince = now
			wake.WaitUntil(now.Add(spareWait))
		case !wake.WaitUntil(spare.usableSince.Add(spareWait)):
			e.slots[i], s.spare = spare, nil
			s.close()
		}
	}
}
