package conns

import (
	"context"
	"log/slog"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quorumwise/quorumwise/picker/internal/events"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// A data connection can die while its member is healthy, for example when a NAT drops the flow. The quorum checks do not
// show that, because they use other connections. HTTP/2 keepalive would, but all it can do is close the connection, even
// when a new one would be just as silent. So the policy sends pings of its own, and closes a dead connection only after a
// new one works.
//
// For example, a connection with a watch receives its last byte at 0 s. It is pinged at 8 s and counts as dead at 9 s. A
// new connection is then opened, and replaces it 250 ms after it is ready.
//
// Unary calls cannot wait that long. If one is sent at 0 s and nothing arrives, the connection is pinged at 0.5 s, and the
// others at 1.5 s. As soon as one of those responds, the first counts as stalled and is avoided. It still counts as dead
// only after 9 s of silence, because it may just be busy with a large upload.

const (
	// pingAfter is how long a connection may be silent before it is pinged, if it owes a response: a call is in flight, or
	// has ended without a byte coming back. Together with pingTimeout and the time to reconnect, it has to stay well below
	// the 15 s in docs/calls.md. HTTP/2 keepalive (keepAliveTime in package client) pings after 10 s, but then waits
	// for two minutes.
	pingAfter = 8 * time.Second
	// pingForCallAfter is how long unary calls may wait without a byte, beyond the time of a check, before a ping.
	pingForCallAfter = 500 * time.Millisecond
	// pingTimeout is how long a connection may stay silent after a ping.
	pingTimeout = time.Second
	// pingInOutageAfter is how long no member may have a quorum before all connections are pinged. An ordinary election is shorter.
	pingInOutageAfter = 2 * time.Second
	// replacementWait is how long a new connection has to work before it replaces a dead one. When a frozen member
	// resumes, it can accept the new connection just before it responds on the old one, which should then stay.
	replacementWait = 250 * time.Millisecond
)

// liveness is what the pings of one data connection have shown.
type liveness struct {
	// ping is the context of the latest ping, or nil before the first. It is canceled when the response arrives.
	ping       context.Context
	cancelPing context.CancelFunc
	pingSent   time.Time
	reasons    pingReasons // The reasons that held in the previous step. Only one that is new causes a ping.

	// timedOut is true if nothing has arrived for pingTimeout while a ping is in flight. That alone does not make the
	// connection dead, because the ping may have been sent into a short outage of the network.
	timedOut bool
	// wasEjected is true if the member has been ejected at any time since the ping in flight was sent.
	wasEjected bool
	// dead is true if the ping has timed out, and the connection has also been silent for long or its member was ejected.
	// A dead connection is replaced.
	dead bool
	// stalled tells package route to avoid the connection. It is true if the ping has timed out, while the connection to a
	// working member has responded.
	stalled bool
	// unresponsive tells package route to vacate the connection. It is true if the connection is dead, or if the cluster
	// has no quorum and the ping has timed out while another connection responds.
	unresponsive bool

	// respondedAt is when this connection responded to a ping that all connections were sent. Otherwise it is zero.
	respondedAt time.Time
	// reachableSince is respondedAt from the moment that the other connections have had pingTimeout to respond too, and
	// zero before. Only then is this connection known to be better than a silent one.
	reachableSince time.Time
}

// pingReasons are the reasons to ping a connection before it has been silent for pingAfter.
type pingReasons struct {
	// ejected means that its member is ejected. If the cause is the network, TCP's retransmission backoff can keep the
	// connection silent long after the member has passed a check again.
	ejected bool
	// outage means that no member has a quorum. The checks then cannot tell a reachable member from an unreachable one.
	outage bool
	// callsWait means that unary calls have waited for pingForCallAfter, as when large packets are lost and the checks pass.
	callsWait bool
	// someTimedOut means that the ping of one of the client's connections has timed out. The cause, such as a NAT, has often
	// hit all of them.
	someTimedOut bool
}

// hasNew reports whether any reason holds that did not hold earlier.
func (r pingReasons) hasNew(earlier pingReasons) bool {
	return r.ejected && !earlier.ejected || r.outage && !earlier.outage ||
		r.callsWait && !earlier.callsWait || r.someTimedOut && !earlier.someTimedOut
}

func (l *liveness) isPingInFlight() bool { return l.ping != nil && l.ping.Err() == nil }

// reset cancels any ping and forgets all results. It is for a new connection.
func (l *liveness) reset() {
	if l.cancelPing != nil {
		l.cancelPing()
	}
	*l = liveness{}
}

// silentSince returns when the connection last received a byte, or when the latest ping was sent if that is later.
func (l *liveness) silentSince(conn *inflight.Conn) time.Time {
	return schedule.Later(l.pingSent, conn.LastReceived())
}

// haveCallsWaited reports whether [pingReasons.callsWait] holds. While no member passes its checks, calls are bound to wait.
func (l *liveness) haveCallsWaited(conn *inflight.Conn, snapshot *prober.Snapshot, wake *schedule.Schedule) bool {
	since, isWaiting := conn.UnansweredSince()
	if !isWaiting || !snapshot.Lost.IsZero() {
		return false
	}
	since = schedule.Later(since, l.silentSince(conn))
	return !wake.WakeIfPending(since.Add(pingForCallAfter + snapshot.CheckTime))
}

// observe takes in the response to the latest ping, or its timeout.
func (l *liveness) observe(now time.Time, conn *inflight.Conn, wake *schedule.Schedule) {
	l.timedOut = l.isPingInFlight() && !wake.WakeIfPending(l.silentSince(conn).Add(pingTimeout))
	l.dead = l.timedOut && (l.wasEjected || !wake.WakeIfPending(conn.LastReceived().Add(pingAfter+pingTimeout)))
	switch allWerePinged := l.reasons.outage || l.reasons.someTimedOut; {
	case l.timedOut || !allWerePinged:
		l.respondedAt, l.reachableSince = time.Time{}, time.Time{}
	case l.isPingInFlight():
	case l.respondedAt.IsZero():
		l.respondedAt = now
		wake.WakeIfPending(now.Add(pingTimeout))
	case !wake.WakeIfPending(l.respondedAt.Add(pingTimeout)):
		l.reachableSince = l.respondedAt
	}
}

// advance takes in the current reasons, and reports whether the caller has to send a ping now, with the context l.ping.
//
// A ping is due if the connection owes a response and has been silent for pingAfter, or if one of the [pingReasons] is new.
// An outage is such a reason after pingInOutageAfter. Only one ping is in flight at a time.
func (l *liveness) advance(now time.Time, conn *inflight.Conn, reasons pingReasons, wake *schedule.Schedule) (sendPing bool) {
	hasNewReason := reasons.hasNew(l.reasons)
	l.reasons, l.wasEjected = reasons, reasons.ejected || l.wasEjected && l.isPingInFlight()
	if l.isPingInFlight() {
		return false
	}
	isSilent := conn.IsOwedAnAnswer() && !wake.WakeIfPending(l.silentSince(conn).Add(pingAfter))
	if !hasNewReason && !isSilent {
		wake.WakeIfPending(now.Add(pingAfter)) // A new call does not wake the policy, so it has to look again by itself.
		return false
	}
	l.pingSent = now
	l.ping, l.cancelPing = context.WithCancel(context.Background())
	wake.WakeIfPending(now.Add(pingTimeout))
	return true
}

// checkLiveness pings the connections that need it, and replaces a dead one once a new one works. A dead connection to a
// failing member is not replaced, because a new one would not help.
func (set *Set) checkLiveness(now time.Time, snapshot *prober.Snapshot, wake *schedule.Schedule) {
	outage := !snapshot.Lost.IsZero() && !wake.WakeIfPending(snapshot.Lost.Add(pingInOutageAfter))
	var someTimedOut, someResponded, someReachable bool
	for _, s := range set.slots {
		s.liveness.observe(now, s.conn, wake)
		someTimedOut = someTimedOut || s.liveness.timedOut
		someResponded = someResponded || !s.liveness.respondedAt.IsZero() && s.isHealthy
		someReachable = someReachable || !s.liveness.reachableSince.IsZero()
	}
	for i, s := range set.slots {
		l, failing := &s.liveness, isFailing(s.healthOfPeer(set.slots, snapshot))
		isOutOfReach := l.timedOut && outage && someReachable
		l.unresponsive = l.dead || isOutOfReach
		l.stalled = l.timedOut && !outage && someResponded
		reasons := pingReasons{ejected: failing, outage: outage, someTimedOut: someTimedOut}
		reasons.callsWait = len(set.slots) > 1 && l.haveCallsWaited(s.conn, snapshot, wake)
		if s.isReady() && l.advance(now, s.conn, reasons, wake) {
			set.startPing(s)
		}
		if l.dead && !failing || s.needsNewAddress(snapshot, wake) {
			set.slots[i] = set.replace(now, s, wake)
		} else {
			s.dropReplacement()
		}
	}
}

func (set *Set) startPing(s *slot) {
	ctx, markResponded, ready := s.liveness.ping, s.liveness.cancelPing, s.state.Picker
	set.background.Go(func() {
		defer set.onChange()
		defer markResponded()
		ping(ctx, ready)
	})
}

// ping makes a gRPC health check, which needs neither a quorum nor a token. Any response will do, even an error.
func ping(ctx context.Context, ready balancer.Picker) {
	callDirectly(ready, func(conn grpc.ClientConnInterface) {
		_, _ = healthpb.NewHealthClient(conn).Check(forAnyPeer(ctx), &healthpb.HealthCheckRequest{})
	})
}

// replace takes the next step in replacing a slot whose connection is dead or astray, and returns the slot to use from now on.
// That is s itself until its replacement has been usable for replacementWait.
func (set *Set) replace(now time.Time, s *slot, wake *schedule.Schedule) *slot {
	switch next := s.replacement; {
	case next == nil:
		s.replacement = set.newSlot(s.endpoint, s.origin) // The state listener of its subchannel causes the next step.
		set.hasRedialed = true
		s.conn.Debug("a connection gets a replacement", slog.Bool("answers_pings", !s.liveness.dead), slog.Bool("leads_outside_cluster", s.isAstray))
	case !next.isUsable(set.adoption.cluster), s.isAstray && !next.isIdentified():
	case next.usableSince.IsZero():
		next.usableSince = now
		wake.WakeIfPending(now.Add(replacementWait))
	case !wake.WakeIfPending(next.usableSince.Add(replacementWait)):
		s.replacement = nil
		s.noteReplaced()
		s.close()
		return next
	}
	return s
}

// noteReplaced reports a dead connection, which no quorum check shows. After an ejection, that is no news.
func (s *slot) noteReplaced() {
	s.conn.Debug("a connection is replaced")
	if s.liveness.dead && !s.liveness.wasEjected {
		s.conn.Incidents.Load().Note(incident.Event{
			Weight: incident.Serious, Reason: events.ConnectionReplaced, Endpoint: s.conn.Address,
			Detail: "the connection to " + s.conn.Address + " had stopped answering while a new one works, and was replaced",
			Remedy: "unless the network has just been down, look for a NAT, firewall or proxy on the way that has dropped the connection, or for an MTU mismatch that drops large packets",
		})
	}
}
