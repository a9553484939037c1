package route

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/events"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// These are the reasons for ending a call, besides the state of its member.
var (
	errLeaderLost = events.Because(events.LeaderLost, "quorumwise: the leader that the call went to is lost")
	errNoEndpoint = events.Because(events.EndpointRemoved, "quorumwise: the member is no longer an endpoint of this client")
	errReplaced   = events.Because(events.ConnectionReplaced, "quorumwise: the connection had stopped answering, and was replaced")
	errClosed     = errors.New("quorumwise: the client was closed")
)

// GroupID names a [group] for as long as its policy exists.
type GroupID int

// firstGroup is the one that every policy has.
const firstGroup GroupID = 0

// group is one connection to each member, with a picker of its own. All rules but those of pool.go see only one group. It
// belongs to the goroutine of its loop.
type group struct {
	id        GroupID
	conns     map[*inflight.Conn]*connRecord // includes removed endpoints until they are closed
	spreading spreading
	shared    *shared
	picker    *picker // It is nil before the first step.

	laggingSince time.Time // It is zero unless another group has a connection of a better rank.
	usedAt       time.Time // When a step last found a stream in it, or when it was opened.
}

func newGroup(now time.Time, id GroupID, c *common) *group {
	return &group{
		id: id, conns: make(map[*inflight.Conn]*connRecord), spreading: spreading{jitter: rand.N(spreadJitter)},
		shared: &shared{common: c}, usedAt: now,
	}
}

// plan gives the group a new picker. It takes the topology of the policy, and that of the group's own connections.
func (g *group) plan(t, own Topology, l leadership, k *checker, wake *schedule.Schedule) {
	all := g.updateLinks(wake.Now, own)
	g.spreading = g.spreading.observe(wake.Now, all)
	r, expiry := planRoutes(wake.Now, t.Snapshot, all, t.Nearest)
	wake.Next = schedule.Earlier(wake.Next, expiry)
	r.leadership = l
	r.hasCheckInterval = t.HasCheckInterval
	g.picker = &picker{routes: r, shared: g.shared, gate: planGate(&r, wake), checker: k, created: wake.Now, report: t.Report, child: own.Overall.Picker}
	g.shared.latest.Store(&g.picker.routes)
}

// judgeCalls ends or moves the calls that the group's routes no longer allow where they are.
func (g *group) judgeCalls(wake *schedule.Schedule) {
	r := &g.picker.routes
	for _, c := range r.all {
		traffic := c.conn.SampleTraffic()
		if missesChecks(c.health) {
			traffic.Pace = r.loadedPace(c)
		}
		g.applyVerdict(c, judge(c, r.all, wake), traffic, len(r.local), wake)
	}
	for _, c := range g.noteRetired(wake.Now, r.all) {
		g.retire(c.conn, r.all, wake)
	}
}

// noteRetired returns the connections that have left the topology, and records when they did.
func (g *group) noteRetired(now time.Time, all []candidate) (retired []candidate) {
	for conn, record := range g.conns {
		if c := record.candidate(conn); !slices.ContainsFunc(all, c.is) {
			record.removed, retired = cmp.Or(record.removed, now), append(retired, c)
		}
	}
	return retired
}

// updateLinks records the state of the connections and returns the members as candidates.
func (g *group) updateLinks(now time.Time, t Topology) []candidate {
	all := make([]candidate, len(t.Conns))
	for i, c := range t.Conns {
		record := g.conns[c.Conn]
		if record == nil {
			record = &connRecord{link: link{downSince: now}}
			g.conns[c.Conn] = record
			startCounting(c.Conn.Address)
		}
		c.Conn.Incidents.Store(g.shared.Incidents())
		before := record.link
		record.update(now, c.State, c.Conn.Socket())
		logLinkChange(c.Conn, before, record.link)
		if c.Unresponsive && !record.unresponsive {
			record.silent = now
		}
		record.health = c.Health
		record.unresponsive = c.Unresponsive
		record.answered = c.Answered
		record.stalled = c.Stalled
		record.listedFirst = c.ListedFirst
		all[i] = record.candidate(c.Conn)
	}
	return all
}

// applyVerdict carries out the verdict on a connection of the topology, also if that is to keep its calls. choices is how
// many members take watches.
func (g *group) applyVerdict(c candidate, v verdict, t inflight.Traffic, choices int, wake *schedule.Schedule) {
	if g.countsAsDeparture(c, v) {
		Departures.WithLabelValues(EndpointLabel(c.health.Endpoint), string(c.health.State)).Inc()
	}
	g.apply(c, v, t, leftError{c.health, wake.Now}, choices, wake)
	c.conn.IsEjected.Store(v == eject)
	// A socket that the kernel shows us stops late writes itself.
	isLost := v == eject && c.unresponsive
	if socket := c.conn.Socket(); isLost && socket != nil && socket.MayHideAbandonedWrite() {
		socket.Reset()
	}
}

// countsAsDeparture reports whether a verdict newly leaves a member. All groups leave it together, so only the first counts.
func (g *group) countsAsDeparture(c candidate, v verdict) bool {
	beginsToLeave := v >= vacate && g.conns[c.conn].verdict < vacate
	return beginsToLeave && g.id == firstGroup && c.memberRank() != rankFallback
}

// apply ends the calls that a verdict concerns, and advises the streams that move themselves.
func (g *group) apply(c candidate, v verdict, t inflight.Traffic, why error, choices int, wake *schedule.Schedule) {
	if record := g.conns[c.conn]; record.verdict != v {
		record.verdict = v
		logVerdict(c, v, len(t.Calls))
		wake.WakeIfPending(wake.Now.Add(minPoll)) // A call that the previous routes have picked may still arrive.
	}
	plan := planEjection(wake.Now, v, c, t, g.picker.leadership)
	wake.WakeIfPending(plan.next)
	endCalls(plan.stuck, why)
	endCalls(plan.orphaned, errLeaderLost)
	endCalls(plan.silent, silenceError{c.conn.Address})
	for _, call := range t.Calls {
		switch {
		case call.Mover == nil:
		case v == keep && g.spreading.concerns(call, choices, wake):
			call.Mover.Advise(inflight.Spread)
		default:
			call.Mover.Advise(v.advice())
		}
	}
}

// retire moves the calls off a connection that has left the topology, and closes it after the last.
// gRPC would leave it its streams.
func (g *group) retire(conn *inflight.Conn, all []candidate, wake *schedule.Schedule) {
	record := g.conns[conn]
	t := conn.SampleTraffic()
	endChecks(t.Calls)
	v := record.judgeRemoved(all, len(t.Calls) > 0, wake)
	if v < vacate || len(t.Calls) > 0 && !record.isDead(t, wake) {
		g.apply(candidate{conn: conn, health: prober.Member{Since: record.removed}}, v, t, errNoEndpoint, 0, wake)
		return
	}
	conn.Debug("a connection is closed", slog.String("reason", record.reasonForClosing().Error()), slog.Int("calls", len(t.Calls)))
	conn.Close(record.reasonForClosing())
	delete(g.conns, conn)
	stopCounting(conn.Address)
}

func (r *connRecord) reasonForClosing() error {
	if r.unresponsive {
		return errReplaced
	}
	return errNoEndpoint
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
