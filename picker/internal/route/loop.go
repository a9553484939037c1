package route

import (
	"time"

	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
)

// closeTimeout is how long a member may take to read the end of its connection. gRPC allows 5 s.
const closeTimeout = 500 * time.Millisecond

// Loop feeds the pure rules and carries out their decisions. It belongs to one goroutine.
type Loop struct {
	publish    func(balancer.State)
	pool       *pool
	leadership leadership
	checker    *checker
	published  balancer.State
	common     *common
}

// NewLoop returns a loop that publishes its routes through gRPC's UpdateState.
func NewLoop(publish func(balancer.State), check Check) *Loop {
	l := &Loop{publish: publish, checker: newChecker(check), common: newCommon()}
	l.pool = newPool(l.common)
	l.common.wake = l.checker.announce
	l.common.order.wake = l.checker.announce
	return l
}

// PlanGroups returns the further groups of connections that the topology of the next step has to have.
func (l *Loop) PlanGroups(wake *schedule.Schedule) []GroupID { return l.pool.resize(wake) }

// Step returns when the next step is due. It publishes the new routes before it ends any call, so
// that a repeated call does not return to the same member.
func (l *Loop) Step(now time.Time, t Topology) time.Time {
	wake := new(schedule.New(now))
	l.common.incidents.Store(t.Incidents)
	l.common.order.forgetIdle(now)
	l.leadership = l.leadership.observe(now, t.Snapshot)
	l.pool.first().plan(t, t, l.leadership, l.checker, wake)
	for _, g := range l.pool.further() {
		g.plan(t, t.Further[g.id], l.leadership, l.checker, wake)
	}
	l.published = balancer.State{ConnectivityState: t.Overall.ConnectivityState, Picker: l.pool.newPicker(t.OnShortage, wake)}
	l.publish(l.published)
	for _, g := range l.pool.groups {
		g.judgeCalls(wake)
	}
	return wake.Next
}

// CallsDue announces that a check has ended, that a waiting write is due or that a connection has room for a stream again.
// That calls for [Loop.WakeCalls].
func (l *Loop) CallsDue() <-chan struct{} { return l.checker.ended }

// WakeCalls has gRPC pick the waiting calls again. Unlike a step, it costs nothing for each open stream.
func (l *Loop) WakeCalls() { l.publish(l.published) }

// TakeClosingWrites returns the writes to send before [Loop.Close], and the connection for them, which may be nil.
func (l *Loop) TakeClosingWrites() (ready balancer.Picker, _ []*inflight.ClosingWrite) {
	if p := l.pool.first().picker; p != nil && p.gate.best != nil {
		ready = p.gate.best.picker
	}
	return ready, l.common.closingWrites.Take()
}

// Close ends the checks. It gives the connections a moment to end in order, and then resets them.
func (l *Loop) Close() {
	l.common.leases.Close()
	l.checker.close()
	for _, g := range l.pool.groups {
		for conn := range g.conns {
			if conn.Count(rpc.Write) > 0 {
				conn.AbandonWrite()
			}
			conn.CloseWithin(closeTimeout, errClosed)
			stopCounting(conn.Address)
		}
	}
}
