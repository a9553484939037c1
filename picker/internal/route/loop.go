package route

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/events"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// closeTimeout is how long a member may take to read the end of its connection. gRPC allows 5 s.
const closeTimeout = 500 * time.Millisecond

// These are the reasons for ending a call, besides the state of its member.
var (
	errLeaderLost = events.Because(events.LeaderLost, "quorumwise: the leader that the call went to is lost")
	errNoEndpoint = events.Because(events.EndpointRemoved, "quorumwise: the member is no longer an endpoint of this client")
	errReplaced   = events.Because(events.ConnectionReplaced, "quorumwise: the connection had stopped answering, and was replaced")
	errClosed     = errors.New("quorumwise: the client was closed")
)

// Loop feeds the pure rules and carries out their decisions. It belongs to one goroutine.
type Loop struct {
	publish    func(balancer.State)
	conns      map[*inflight.Conn]*connRecord // includes removed endpoints until they are closed
	leadership leadership
	spreading  spreading
	checker    *checker
	published  balancer.State
	shared     *shared
}

// NewLoop returns a loop that publishes its routes through gRPC's UpdateState.
func NewLoop(publish func(balancer.State), check Check) *Loop {
	l := &Loop{
		publish:   publish,
		checker:   newChecker(check),
		conns:     make(map[*inflight.Conn]*connRecord),
		spreading: spreading{jitter: rand.N(spreadJitter)},
		shared:    newShared(),
	}
	l.shared.wake = l.checker.announce
	l.shared.order.wake = l.checker.announce
	return l
}

// Step returns when the next step is due. It publishes the new routes before it ends any call, so
// that a repeated call does not return to the same member.
func (l *Loop) Step(now time.Time, t Topology) time.Time {
	l.shared.incidents.Store(t.Incidents)
	all := l.updateLinks(now, t)
	retired := l.noteRetired(now, all)
	l.shared.order.forgetIdle(now)
	l.leadership = l.leadership.observe(now, t.Snapshot)
	l.spreading = l.spreading.observe(now, all)
	r, next := planRoutes(now, t.Snapshot, all, t.Nearest)
	wake := &schedule.Schedule{Now: now, Next: next}
	r.leadership, r.hasCheckInterval = l.leadership, t.HasCheckInterval
	p := &picker{routes: r, shared: l.shared, gate: planGate(&r, wake), checker: l.checker, created: now, report: t.Report, child: t.Overall.Picker}
	l.shared.latest.Store(&p.routes)
	l.published = balancer.State{ConnectivityState: t.Overall.ConnectivityState, Picker: p}
	l.publish(l.published)
	for _, c := range all {
		traffic := c.conn.SampleTraffic()
		if missesChecks(c.health) {
			traffic.Pace = r.loadedPace(c)
		}
		l.applyVerdict(c, judge(c, all, wake), traffic, len(r.local), wake)
	}
	for _, c := range retired {
		l.retire(c.conn, all, wake)
	}
	return wake.Next
}

// CallsDue announces that a check has ended, that a waiting write is due or that a connection has room for a stream again.
// That calls for [Loop.WakeCalls].
func (l *Loop) CallsDue() <-chan struct{} { return l.checker.ended }

// WakeCalls has gRPC pick the waiting calls again. Unlike a step, it costs nothing for each open stream.
func (l *Loop) WakeCalls() { l.publish(l.published) }

// noteRetired returns the connections that have left the topology, and records when they did.
func (l *Loop) noteRetired(now time.Time, all []candidate) (retired []candidate) {
	for conn, record := range l.conns {
		if c := record.candidate(conn); !slices.ContainsFunc(all, c.is) {
			record.removed, retired = cmp.Or(record.removed, now), append(retired, c)
		}
	}
	return retired
}

// updateLinks records the state of the connections and returns the members as candidates.
func (l *Loop) updateLinks(now time.Time, t Topology) []candidate {
	all := make([]candidate, len(t.Conns))
	for i, c := range t.Conns {
		record := l.conns[c.Conn]
		if record == nil {
			record = &connRecord{link: link{downSince: now}}
			l.conns[c.Conn] = record
			startCounting(c.Conn.Address)
		}
		c.Conn.Incidents.Store(t.Incidents)
		before := record.link
		record.update(now, c.State, c.Conn.Socket())
		logLinkChange(c.Conn, before, record.link)
		if c.Unresponsive && !record.unresponsive {
			record.silent = now
		}
		record.health, record.unresponsive, record.answered = c.Health, c.Unresponsive, c.Answered
		record.stalled = c.Stalled
		all[i] = record.candidate(c.Conn)
	}
	return all
}

// applyVerdict carries out the verdict on a connection of the topology, also if that is to keep its calls. choices is how
// many members take watches.
func (l *Loop) applyVerdict(c candidate, v verdict, t inflight.Traffic, choices int, wake *schedule.Schedule) {
	if v >= vacate && l.conns[c.conn].verdict < vacate && c.memberRank() != rankFallback {
		Departures.WithLabelValues(EndpointLabel(c.health.Endpoint), string(c.health.State)).Inc()
	}
	l.apply(c, v, t, leftError{c.health, wake.Now}, choices, wake)
	c.conn.IsEjected.Store(v == eject)
	// A socket that the kernel shows us stops late writes itself.
	isLost := v == eject && c.unresponsive
	if socket := c.conn.Socket(); isLost && socket != nil && socket.MayHideAbandonedWrite() {
		socket.Reset()
	}
}

// apply ends the calls that a verdict concerns, and advises the streams that move themselves.
func (l *Loop) apply(c candidate, v verdict, t inflight.Traffic, why error, choices int, wake *schedule.Schedule) {
	if record := l.conns[c.conn]; record.verdict != v {
		record.verdict = v
		logVerdict(c, v, len(t.Calls))
		wake.WakeIfPending(wake.Now.Add(minPoll)) // A call that the previous routes have picked may still arrive.
	}
	plan := planEjection(wake.Now, v, c, t, l.leadership)
	wake.WakeIfPending(plan.next)
	endCalls(plan.stuck, why)
	endCalls(plan.orphaned, errLeaderLost)
	endCalls(plan.silent, silenceError{c.conn.Address})
	for _, call := range t.Calls {
		switch {
		case call.Mover == nil:
		case v == keep && l.spreading.concerns(call, choices, wake):
			call.Mover.Advise(inflight.Spread)
		default:
			call.Mover.Advise(v.advice())
		}
	}
}

// retire moves the calls off a connection that has left the topology, and closes it after the last.
// gRPC would leave it its streams.
func (l *Loop) retire(conn *inflight.Conn, all []candidate, wake *schedule.Schedule) {
	record := l.conns[conn]
	t := conn.SampleTraffic()
	endChecks(t.Calls)
	v := record.judgeRemoved(all, len(t.Calls) > 0, wake)
	if v < vacate || len(t.Calls) > 0 && !record.isDead(t, wake) {
		l.apply(candidate{conn: conn, health: prober.Member{Since: record.removed}}, v, t, errNoEndpoint, 0, wake)
		return
	}
	conn.Debug("a connection is closed", slog.String("reason", record.reasonForClosing().Error()), slog.Int("calls", len(t.Calls)))
	conn.Close(record.reasonForClosing())
	delete(l.conns, conn)
	stopCounting(conn.Address)
}

func (r *connRecord) reasonForClosing() error {
	if r.unresponsive {
		return errReplaced
	}
	return errNoEndpoint
}

// TakeClosingWrites returns the writes to send before [Loop.Close], and the connection for them, which may be nil.
func (l *Loop) TakeClosingWrites() (ready balancer.Picker, _ []*inflight.ClosingWrite) {
	if p, _ := l.published.Picker.(*picker); p != nil && p.gate.best != nil {
		ready = p.gate.best.picker
	}
	return ready, l.shared.closingWrites.Take()
}

// Close ends the checks. It gives the connections a moment to end in order, and then resets them.
func (l *Loop) Close() {
	l.shared.leases.Close()
	l.checker.close()
	for conn := range l.conns {
		if conn.Count(rpc.Write) > 0 {
			conn.AbandonWrite()
		}
		conn.CloseWithin(closeTimeout, errClosed)
		stopCounting(conn.Address)
	}
}

func endChecks(calls []inflight.CallState) {
	for _, c := range calls {
		if c.Kind == rpc.Check {
			c.Call.End(errNoEndpoint)
		}
	}
}

func endCalls(calls []*inflight.Call, why error) {
	for _, c := range calls {
		c.End(why)
	}
}

// leftError is the reason for ending a call because of the state of its member.
type leftError struct {
	health prober.Member
	at     time.Time
}

// Explain implements [events.Cause].
func (leftError) Explain() incident.Event { return incident.Event{Reason: events.MemberLeft} }

func (e leftError) Error() string {
	h := e.health
	if h.Reason == "" {
		return fmt.Sprintf("quorumwise: left the connection to %s, which does not answer", h.Endpoint)
	}
	return fmt.Sprintf("quorumwise: left etcd member %v at %s, %s for %v: %s", h.ID, h.Endpoint, h.State, e.at.Sub(h.Since).Round(time.Millisecond), h.Reason)
}
