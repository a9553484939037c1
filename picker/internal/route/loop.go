package route

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/picker/internal/dial"
	"github.com/quorumwise/quorumwise/prober"
)

// closeTimeout is how long a member may take to read the end of its connection. gRPC allows 5 s.
const closeTimeout = 500 * time.Millisecond

// These are the reasons for ending a call, besides the state of its member.
var (
	errLeaderLost = errors.New("quorumwise: the leader that the call went to is lost")
	errRerouted   = errors.New("quorumwise: the routes for writes have changed")
	errNoEndpoint = errors.New("quorumwise: the member is no longer an endpoint of this client")
	errReplaced   = errors.New("quorumwise: the connection had stopped answering, and was replaced")
	errClosed     = errors.New("quorumwise: the client was closed")
)

// Loop feeds the pure rules and carries out their decisions. It belongs to one goroutine.
type Loop struct {
	publish    func(balancer.State)
	conns      map[*Conn]*connRecord // includes removed endpoints until they are closed
	leadership leadership
	spreading  spreading
	waking     waking
	turns      *turns
	newest     newestSighting
}

// connRecord is what the loop remembers about a connection between steps.
type connRecord struct {
	link
	health      prober.Member // as last known
	usableSince time.Time     // zero while its member may be unable to commit a write
	verdict     verdict
	removed     time.Time // when it ceased to be part of the topology
}

// NewLoop returns a loop that publishes its routes through gRPC's UpdateState.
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
	retired := l.noteRetired(now, all)
	l.leadership = l.leadership.observe(now, t.Snapshot)
	l.spreading = l.spreading.observe(now, all)
	r, next := planRoutes(now, t.Snapshot, all, t.Nearest)
	wake := &Schedule{now: now, Next: next}
	r.resting = l.waking.holdsWrites(t, wake)
	l.unpinLocks(all, wake)
	p := &picker{routes: r, all: all, retired: retired, created: now, snapshot: t.Snapshot, report: t.Report, child: t.Overall.Picker, turns: l.turns, newest: &l.newest}
	for m := range l.conns {
		m.picker.Store(p)
	}
	l.publish(balancer.State{ConnectivityState: t.Overall.ConnectivityState, Picker: p})
	for _, c := range all {
		traffic := c.conn.traffic()
		if !r.needsBarrier || c.unresponsive && !slices.ContainsFunc(r.writes, c.is) {
			releaseBarriers(traffic.calls)
		}
		l.eject(c, judge(c, all, wake), traffic, len(r.local), wake)
	}
	for _, c := range retired {
		l.retire(c.conn, all, wake)
	}
	return wake.Next
}

// noteRetired returns the connections that have left the topology, and records when they did.
func (l *Loop) noteRetired(now time.Time, all []candidate) (retired []candidate) {
	for conn, record := range l.conns {
		if c := record.candidate(conn); !slices.ContainsFunc(all, c.is) {
			record.removed, retired = cmp.Or(record.removed, now), append(retired, c)
		}
	}
	return retired
}

// unpinLocks forgets the keys that their member has had the time to delete. Nothing more can be learned about a
// member without an endpoint, so its time runs from the removal.
func (l *Loop) unpinLocks(all []candidate, wake *Schedule) {
	for conn, record := range l.conns {
		since := record.removed
		switch member := wayTo(record.candidate(conn), all); {
		case member == nil:
		case member.health.NotInCluster:
			since = member.health.Since
		default:
			since = l.conns[member.conn].usableSince
		}
		if !since.IsZero() {
			conn.forgetDeletedKeys(since, wake)
		}
	}
}

// updateLinks records the state of the connections and returns the members as candidates.
func (l *Loop) updateLinks(now time.Time, t Topology) []candidate {
	all := make([]candidate, len(t.Conns))
	for i, c := range t.Conns {
		record := l.conns[c.Conn]
		if record == nil {
			record = &connRecord{link: link{downSince: now}}
			l.conns[c.Conn] = record
		}
		record.update(now, c.State, c.Conn.socket.Load())
		if c.Unresponsive && !record.unresponsive {
			record.silent = now
		}
		record.health, record.unresponsive, record.answered = c.Health, c.Unresponsive, c.Answered
		all[i] = record.candidate(c.Conn)
		if all[i].rank() < rankFailing && t.Snapshot.Lost.IsZero() {
			record.usableSince = cmp.Or(record.usableSince, now)
		} else {
			record.usableSince = time.Time{}
		}
	}
	return all
}

func (r *connRecord) candidate(conn *Conn) candidate {
	return candidate{conn: conn, health: r.health, link: r.link}
}

func (r *connRecord) update(now time.Time, s balancer.State, socket *dial.Socket) {
	r.failed = s.ConnectivityState == connectivity.TransientFailure
	switch {
	case s.ConnectivityState == connectivity.Ready:
		if !r.connected() && socket != nil {
			r.distance = now.Sub(socket.Dialed)
		}
		if r.picker != s.Picker {
			r.upSince = now // Each connection has its own picker.
		}
		r.picker, r.downSince, r.attempted = s.Picker, time.Time{}, true
	case r.connected():
		r.picker, r.downSince = nil, now
	case r.failed:
		r.attempted = true
	}
}

// eject applies the verdict on a connection of the topology. choices is how many members take watches.
func (l *Loop) eject(c candidate, v verdict, t traffic, choices int, wake *Schedule) {
	if v >= vacate && l.conns[c.conn].verdict < vacate && c.memberRank() != rankFallback {
		Departures.WithLabelValues(EndpointLabel(c.health.Endpoint), string(c.health.State)).Inc()
	}
	l.apply(c, v, t, leftError{c.health, wake.now}, choices, wake)
	c.conn.isEjected.Store(v == eject)
	// A socket that the kernel shows us stops late writes itself.
	if socket := c.conn.socket.Load(); v == eject && c.unresponsive && socket != nil && socket.MayHideAbandonedWrite() {
		socket.Reset()
	}
}

// apply ends the calls that a verdict concerns, and advises the streams that move themselves.
func (l *Loop) apply(c candidate, v verdict, t traffic, why error, choices int, wake *Schedule) {
	if record := l.conns[c.conn]; record.verdict != v {
		record.verdict = v
		wake.WaitUntil(wake.now.Add(minPoll)) // A call that the previous routes have picked may still arrive.
	}
	plan := planEjection(wake.now, v, c.health, t, l.leadership)
	wake.WaitUntil(plan.next)
	endCalls(plan.stuck, why)
	endCalls(plan.orphaned, errLeaderLost)
	for _, call := range t.calls {
		switch {
		case call.mover == nil:
		case v == keep && l.spreading.concerns(call, choices, wake):
			call.mover.Advise(Spread)
		default:
			call.mover.Advise(v.advice())
		}
	}
}

// retire moves the calls off a connection that has left the topology, and closes it after the last.
// gRPC would leave it its streams.
func (l *Loop) retire(conn *Conn, all []candidate, wake *Schedule) {
	record := l.conns[conn]
	t := conn.traffic()
	releaseBarriers(t.calls)
	v := record.judgeRemoved(all, len(t.calls) > 0, wake)
	switch {
	case v < vacate || len(t.calls) > 0 && !record.isDead(t.lastReceived, wake):
		l.apply(candidate{conn: conn, health: prober.Member{Since: record.removed}}, v, t, errNoEndpoint, 0, wake)
	case conn.close(record.reasonForClosing()) && !conn.hasLockKeys():
		delete(l.conns, conn)
	default:
		wake.WaitUntil(wake.now.Add(maxPoll))
	}
}

func (r *connRecord) reasonForClosing() error {
	if r.unresponsive {
		return errReplaced
	}
	return errNoEndpoint
}

// judgeRemoved gives a removed endpoint some grace, and keeps its calls until another one is connected.
func (r *connRecord) judgeRemoved(all []candidate, busy bool, wake *Schedule) verdict {
	replaced := slices.ContainsFunc(all, candidate.connected) || !busy
	switch {
	case r.unresponsive && replaced:
		return vacate
	case slices.ContainsFunc(all, func(c candidate) bool { return c.health.ID == r.health.ID && judge(c, all, wake) == eject }):
		return retire // Its member fails at another endpoint, as when Sync has replaced a load balancer.
	case !wake.WaitUntil(r.removed.Add(abandonAfter)) && replaced:
		return retire
	}
	return keep
}

// isDead reports whether a replaced connection has stayed silent for as long again as before. TCP doubles
// its pauses, so until then a retransmission can still bring it back, with the writes that wait on it.
func (r *connRecord) isDead(lastReceived time.Time, wake *Schedule) bool {
	silence := r.removed.Sub(lastReceived)
	return r.unresponsive && silence > 0 && !wake.WaitUntil(r.removed.Add(silence))
}

// Close gives the connections a moment to end in order, and then resets them.
func (l *Loop) Close() {
	for conn := range l.conns {
		if conn.count(write) > 0 {
			conn.abandonWrite()
		}
	}
	time.AfterFunc(closeTimeout, func() {
		for conn := range l.conns {
			conn.close(errClosed)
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
	if h.Reason == "" {
		return fmt.Sprintf("quorumwise: left the connection to %s, which does not answer", h.Endpoint)
	}
	return fmt.Sprintf("quorumwise: left etcd member %v at %s, %s for %v: %s", h.ID, h.Endpoint, h.State, e.at.Sub(h.Since).Round(time.Millisecond), h.Reason)
}

// runningSince returns since when the cluster has certainly not been restored, or nil. A restore
// restarts every member that takes part in it, so a healthy member's connection cannot outlast one.
func runningSince(all []candidate) *time.Time {
	var since *time.Time
	for _, c := range all {
		if c.hasQuorum() && (since == nil || c.upSince.Before(*since)) {
			since = new(c.upSince)
		}
	}
	return since
}
