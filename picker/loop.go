package picker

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

// loop feeds the pure rules and carries out their decisions. Only policy.run uses it.
type loop struct {
	publish    func(balancer.State)
	members    map[*member]*memberRecord // includes removed endpoints until they are disconnected
	leadership leadership
	spreading  spreading
	turns      *turns
}

// memberRecord is what the loop remembers about a member between steps.
type memberRecord struct {
	link
	id      membership.ID // of the etcd member, as last known
	removed time.Time     // when it ceased to be an endpoint
	left    bool          // it has been disconnected since it was last usable
}

func newLoop(publish func(balancer.State)) *loop {
	return &loop{
		publish:   publish,
		members:   make(map[*member]*memberRecord),
		spreading: spreading{jitter: rand.N(spreadJitter)},
		turns:     newTurns(),
	}
}

// step returns when the next step is due. It publishes the new routes before it ends any call, so
// that a repeated call does not return to the same member.
func (l *loop) step(now time.Time, t topology) time.Time {
	all := l.updateLinks(now, t)
	l.leadership = l.leadership.observe(now, t.snapshot)
	l.spreading = l.spreading.observe(now, all)
	running := runningSince(all)
	for m := range l.members {
		m.runningSince.Store(running)
	}
	r, next := planRoutes(now, t.snapshot, all, t.nearest)
	l.publish(balancer.State{
		ConnectivityState: t.overall.ConnectivityState,
		Picker:            &picker{routes: r, created: now, snapshot: t.snapshot, child: t.overall.Picker, turns: l.turns},
	})
	for _, c := range all {
		traffic := c.member.traffic()
		if !r.needsBarrier {
			releaseBarriers(traffic.calls)
		}
		next = earlier(next, l.eject(now, c, judge(c, all), traffic))
		next = earlier(next, l.spread(now, traffic.calls, len(r.local)))
	}
	for m := range l.members {
		if !slices.Contains(t.members, m) {
			next = earlier(next, l.retire(now, m, all))
		}
	}
	return next
}

// updateLinks records the state of the connections and returns the members as candidates.
func (l *loop) updateLinks(now time.Time, t topology) []candidate {
	all := make([]candidate, len(t.members))
	for i, m := range t.members {
		record := l.members[m]
		if record == nil || !record.removed.IsZero() {
			record = &memberRecord{link: link{downSince: now}}
			l.members[m] = record
		}
		record.update(now, t.connections[m], m.conn.Load())
		record.id = t.health(m).ID
		all[i] = candidate{member: m, health: t.health(m), link: record.link}
	}
	return all
}

func (r *memberRecord) update(now time.Time, s balancer.State, conn *dataConn) {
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
func (l *loop) eject(now time.Time, c candidate, v verdict, t traffic) time.Time {
	plan := planEjection(now, v, c.health, t, l.leadership)
	why := leftError{c.health, now}
	c.member.leaving.Store(v >= vacate)
	evictCalls(c.member, plan.stuck, why)
	endCalls(plan.orphaned, errLeaderLost)
	record := l.members[c.member]
	if c.rank() == rankUsable || len(t.calls) > 0 {
		record.left = false
	}
	// A watch stream may still be moving, or a call picked by the previous routes may have arrived.
	if plan.disconnect && len(c.member.calls()) > 0 {
		return now.Add(minPoll)
	}
	// A shared endpoint keeps its idle connection: nothing is wrong with it.
	if plan.disconnect && !record.left && c.rank() != rankFallback {
		record.left = true
		disconnected.WithLabelValues(endpointLabel(c.health.Endpoint), string(c.health.State)).Inc()
		c.member.disconnect(why)
	}
	return plan.next
}

// retire vacates a removed endpoint once another one is connected. gRPC would leave it its streams.
// It has no grace if its member fails at another endpoint, as when Sync has replaced a load balancer.
func (l *loop) retire(now time.Time, m *member, all []candidate) time.Time {
	record := l.members[m]
	if record.removed.IsZero() {
		record.removed = now
	}
	wake, t := newSchedule(now), m.traffic()
	releaseBarriers(t.calls)
	v := keep
	fails := slices.ContainsFunc(all, func(c candidate) bool { return c.health.ID == record.id && judge(c, all) == eject })
	replaced := slices.ContainsFunc(all, candidate.connected) || len(t.calls) == 0
	if fails || (!wake.waitUntil(record.removed.Add(abandonAfter)) && replaced) {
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
		delete(l.members, m)
	}
	return earlier(wake.next, plan.next)
}

func (l *loop) spread(now time.Time, calls []callState, choices int) time.Time {
	move, next := l.spreading.plan(now, calls, choices)
	for _, c := range move {
		if c.mover != nil {
			c.mover.spread(errSpread)
		}
	}
	return next
}

func (l *loop) close() {
	time.AfterFunc(closeTimeout, func() {
		for m := range l.members {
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
func evictCalls(m *member, calls []*call, why error) {
	urgent := slices.ContainsFunc(calls, func(c *call) bool { return c.kind == write })
	for _, c := range calls {
		if c.mover == nil || urgent {
			c.end(why)
		} else {
			c.mover.evict(why, m.leaving.Load)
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
	if h.State == stateFallback {
		return fmt.Sprintf("quorumwise: left the shared endpoint %s for one of its members", h.Endpoint)
	}
	return fmt.Sprintf("quorumwise: left etcd member %v at %s, %s for %v: %s", h.ID, h.Endpoint, h.State, e.at.Sub(h.Since).Round(time.Millisecond), h.Reason)
}
