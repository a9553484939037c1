package route

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober"
)

// closeTimeout is how long a member may take to read the end of its connection. gRPC allows 5 s.
const closeTimeout = 500 * time.Millisecond

// These are the reasons for ending a call, besides the state of its member.
var (
	errLeaderLost = errors.New("quorumwise: the leader that the call went to is lost")
	errRerouted   = errors.New("quorumwise: the routes for writes have changed")
	errSpread     = errors.New("quorumwise: the watch stream is reopened to spread the load")
	errNoEndpoint = errors.New("quorumwise: the member is no longer an endpoint of this client")
	errClosed     = errors.New("quorumwise: the client was closed")
)

// Loop feeds the pure rules and carries out their decisions. Only policy.run uses it.
type Loop struct {
	publish    func(balancer.State)
	conns      map[*Conn]*connRecord // includes removed endpoints until they are disconnected
	leadership leadership
	spreading  spreading
	turns      *turns
}

// connRecord is what the loop remembers about a member between steps.
type connRecord struct {
	link
	id      membership.ID // of the etcd member, as last known
	removed time.Time     // when it ceased to be an endpoint
	left    bool          // it has been disconnected since it was last usable
}

func NewLoop(publish func(balancer.State)) *Loop {
	return &Loop{
		publish:   publish,
		conns:     make(map[*Conn]*connRecord),
		spreading: spreading{jitter: rand.N(spreadJitter)},
		turns:     newTurns(),
	}
}

// Step returns when the next step is due. It publishes the new routes before it ends any call, so
// that a repeated call does not return to the same member.
func (l *Loop) Step(now time.Time, t Topology) time.Time {
	all := l.updateLinks(now, t)
	l.leadership = l.leadership.observe(now, t.Snapshot)
	l.spreading = l.spreading.observe(now, all)
	running := runningSince(all)
	for m := range l.conns {
		m.runningSince.Store(running)
	}
	r, next := planRoutes(now, t.Snapshot, all, t.Nearest)
	l.publish(balancer.State{
		ConnectivityState: t.Overall.ConnectivityState,
		Picker:            &picker{routes: r, created: now, snapshot: t.Snapshot, child: t.Overall.Picker, turns: l.turns},
	})
	for _, c := range all {
		traffic := c.conn.traffic()
		if !r.needsBarrier {
			releaseBarriers(traffic.calls)
		}
		next = earlier(next, l.eject(now, c, judge(c, all), traffic))
		next = earlier(next, l.spread(now, traffic.calls, len(r.local)))
	}
	for m := range l.conns {
		if !slices.Contains(t.Conns, m) {
			next = earlier(next, l.retire(now, m, all))
		}
	}
	return next
}

// updateLinks records the state of the connections and returns the members as candidates.
func (l *Loop) updateLinks(now time.Time, t Topology) []candidate {
	all := make([]candidate, len(t.Conns))
	for i, m := range t.Conns {
		record := l.conns[m]
		if record == nil || !record.removed.IsZero() {
			record = &connRecord{link: link{downSince: now}}
			l.conns[m] = record
		}
		record.update(now, t.States[m], m.socket.Load())
		record.id = t.Healths[m].ID
		all[i] = candidate{conn: m, health: t.Healths[m], link: record.link}
	}
	return all
}

func (r *connRecord) update(now time.Time, s balancer.State, conn *socket) {
	switch {
	case s.ConnectivityState == connectivity.Ready:
		if !r.connected() && conn != nil {
			r.distance = now.Sub(conn.dialed)
		}
		if r.picker != s.Picker {
			r.upSince = now // Each connection has its own picker.
		}
		r.picker, r.downSince, r.attempted = s.Picker, time.Time{}, true
	case r.connected():
		r.picker, r.downSince = nil, now
	case s.ConnectivityState == connectivity.TransientFailure:
		r.attempted = true
	}
}

// eject applies a verdict. A member is disconnected once, and again only if calls had to go there.
func (l *Loop) eject(now time.Time, c candidate, v verdict, t traffic) time.Time {
	plan := planEjection(now, v, c.health, t, l.leadership)
	why := leftError{c.health, now}
	c.conn.leaving.Store(v >= vacate)
	evictCalls(c.conn, plan.stuck, why)
	endCalls(plan.orphaned, errLeaderLost)
	record := l.conns[c.conn]
	if c.rank() == rankUsable || len(t.calls) > 0 {
		record.left = false
	}
	// A watch stream may still be moving, or a call picked by the previous routes may have arrived.
	if plan.disconnect && len(c.conn.calls()) > 0 {
		return now.Add(minPoll)
	}
	// A shared endpoint keeps its idle connection: nothing is wrong with it.
	if plan.disconnect && !record.left && c.rank() != rankFallback {
		record.left = true
		Departures.WithLabelValues(EndpointLabel(c.health.Endpoint), string(c.health.State)).Inc()
		c.conn.disconnect(why)
	}
	return plan.next
}

// retire vacates a removed endpoint once another one is connected. gRPC would leave it its streams.
// It has no grace if its member fails at another endpoint, as when Sync has replaced a load balancer.
func (l *Loop) retire(now time.Time, m *Conn, all []candidate) time.Time {
	record := l.conns[m]
	if record.removed.IsZero() {
		record.removed = now
	}
	wake, t := NewSchedule(now), m.traffic()
	releaseBarriers(t.calls)
	v := keep
	fails := slices.ContainsFunc(all, func(c candidate) bool { return c.health.ID == record.id && judge(c, all) == eject })
	replaced := slices.ContainsFunc(all, candidate.connected) || len(t.calls) == 0
	if fails || (!wake.WaitUntil(record.removed.Add(abandonAfter)) && replaced) {
		v = retire
	}
	plan := planEjection(now, v, prober.Member{Since: record.removed}, t, l.leadership)
	m.leaving.Store(v >= vacate)
	evictCalls(m, plan.stuck, errNoEndpoint)
	endCalls(plan.orphaned, errLeaderLost)
	if plan.disconnect && len(m.calls()) > 0 {
		return now.Add(minPoll)
	}
	if plan.disconnect {
		m.disconnect(errNoEndpoint)
		delete(l.conns, m)
	}
	return earlier(wake.Next, plan.next)
}

func (l *Loop) spread(now time.Time, calls []callState, choices int) time.Time {
	move, next := l.spreading.plan(now, calls, choices)
	for _, c := range move {
		if c.mover != nil {
			c.mover.Spread(errSpread)
		}
	}
	return next
}

func (l *Loop) Close() {
	time.AfterFunc(closeTimeout, func() {
		for m := range l.conns {
			m.disconnect(errClosed)
		}
	})
}

func releaseBarriers(calls []callState) {
	for _, c := range calls {
		if c.kind == barrier {
			c.call.end(errRerouted)
		}
	}
}

// evictCalls ends the calls that are stuck on m. Watch streams choose their own moment, unless a
// write is among the calls: its connection must be reset at once, or it could arrive late.
func evictCalls(m *Conn, calls []*call, why error) {
	urgent := slices.ContainsFunc(calls, func(c *call) bool { return c.kind == write })
	for _, c := range calls {
		if c.mover == nil || urgent {
			c.end(why)
		} else {
			c.mover.Evict(why, m.leaving.Load)
		}
	}
}

func endCalls(calls []*call, why error) {
	for _, c := range calls {
		c.end(why)
	}
}

// leftError is the reason for ending a call because of the state of its member.
type leftError struct {
	health prober.Member
	at     time.Time
}

func (e leftError) Error() string {
	h := e.health
	if h.State == StateFallback {
		return fmt.Sprintf("quorumwise: left the shared endpoint %s for one of its members", h.Endpoint)
	}
	return fmt.Sprintf("quorumwise: left etcd member %v at %s, %s for %v: %s", h.ID, h.Endpoint, h.State, e.at.Sub(h.Since).Round(time.Millisecond), h.Reason)
}

// runningSince returns since when the cluster has certainly not been restored, or nil. A restore
// restarts every member that takes part in it, so a healthy member's connection cannot outlast one.
func runningSince(all []candidate) *time.Time {
	var since *time.Time
	for _, c := range filter(all, candidate.hasQuorum) {
		if since == nil || c.upSince.Before(*since) {
			since = &c.upSince
		}
	}
	return since
}
