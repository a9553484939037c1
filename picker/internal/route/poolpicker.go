package route

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
)

// noLimit is the highest limit that HTTP/2 can state.
const noLimit = math.MaxUint32

// readiness says whether a group gets streams, see [group.observeLag].
type readiness int

const (
	ready   readiness = iota // No group has a better connection.
	awaited                  // Streams wait for its room.
	failed                   // It has lagged for groupWait.
)

type rankedGroup struct {
	*picker
	readiness readiness
}

// poolPicker chooses the group for a call, whose own picker then chooses the member. gRPC picks a waiting call again after each
// step, so a stream that begins in an outage gets its group only once the limit is known.
type poolPicker struct {
	groups     []rankedGroup // Oldest first, so that the newest are the first to become idle.
	limit      int64         // The lowest of any connection.
	queue      *streamQueue
	onShortage func()
}

// Pick implements balancer.Picker. Calls that soon end stay in the first group, where writes keep their order.
func (p *poolPicker) Pick(info balancer.PickInfo) (balancer.PickResult, error) {
	first := &p.groups[0]
	c, tracked := inflight.CallOf(info.Ctx)
	if !tracked {
		return first.Pick(info)
	}
	if !c.IsPooled() {
		return cmp.Or(p.groupOf(c.Required), p.groupAhead(c), first).Pick(info)
	}
	p.queue.mu.Lock()
	defer p.queue.mu.Unlock()
	if chosen := p.groupForStream(c); chosen != nil {
		delete(p.queue.waiting, c)
		return chosen.Pick(info)
	}
	p.queue.waiting[c] = struct{}{}
	if p.missingGroups(len(p.queue.waiting)) > 0 {
		p.onShortage()
	}
	first.noteHeld(c)
	return balancer.PickResult{}, balancer.ErrNoSubConnAvailable
}

// groupAhead returns the group that has had the newest response, if a read must not be older than that. Behind a load balancer
// whose members are not discovered, no other group is known to reach the same member.
func (p *poolPicker) groupAhead(c *inflight.Call) *rankedGroup {
	if !c.AtNewest {
		return nil
	}
	seen := p.groups[0].newest.Load()
	if seen == nil || time.Since(seen.At) >= inflight.MaxLag {
		return nil
	}
	return p.readyGroupOf(seen.Conn)
}

// groupForStream returns nil if the stream has to wait for a group to connect.
func (p *poolPicker) groupForStream(c *inflight.Call) *rankedGroup {
	// Only its own group knows which connections a stream wants to leave.
	own := cmp.Or(p.readyGroupOf(previousConn(c)), p.groupAhead(c))
	if own != nil && p.canKeep(own, c.Stream) {
		return own
	}
	var emptiest *rankedGroup
	for i := range p.groups {
		g := &p.groups[i]
		if g.readiness != ready {
			continue
		}
		if p.room(g) > 0 {
			return g
		}
		if emptiest == nil || g.pooledStreams() < emptiest.pooledStreams() {
			emptiest = g
		}
	}
	if p.canGrow() || p.totalRoom() > 0 && !p.hasFailedGroup() {
		return nil
	}
	return emptiest
}

// canKeep reports whether a stream fits into its own group. A move may exceed the share, because it soon frees its old place.
func (p *poolPicker) canKeep(own *rankedGroup, s *inflight.StreamInfo) bool {
	if s.Overlaps {
		return own.pooledStreams() < inflight.StreamCap(p.limit)
	}
	return p.room(own) > 0
}

// previousConn returns where a stream has been, or has been refused. It is nil for a new one.
func previousConn(c *inflight.Call) *inflight.Conn {
	if len(c.Refusers) > 0 {
		return c.Refusers[len(c.Refusers)-1]
	}
	return c.Stream.Replaces
}

// groupOf takes a connection that may be nil, or closed, and then returns nil.
func (p *poolPicker) groupOf(conn *inflight.Conn) *rankedGroup {
	if conn == nil {
		return nil
	}
	for i := range p.groups {
		if slices.ContainsFunc(p.groups[i].all, func(c candidate) bool { return c.conn == conn }) {
			return &p.groups[i]
		}
	}
	return nil
}

func (p *poolPicker) readyGroupOf(conn *inflight.Conn) *rankedGroup {
	if g := p.groupOf(conn); g != nil && g.readiness == ready {
		return g
	}
	return nil
}

func (p *poolPicker) share() int64 { return max(1, p.limit/2) }

// room returns how many new streams a group takes, now or soon.
func (p *poolPicker) room(g *rankedGroup) int64 {
	if g.readiness == failed {
		return 0
	}
	return max(0, p.share()-g.pooledStreams())
}

func (p *poolPicker) totalRoom() (total int64) {
	for i := range p.groups {
		total += p.room(&p.groups[i])
	}
	return total
}

// hasFailedGroup reports whether new connections seem to be impossible. No stream then waits for any, and no group is added.
func (p *poolPicker) hasFailedGroup() bool {
	return slices.ContainsFunc(p.groups, func(g rankedGroup) bool { return g.readiness == failed })
}

func (p *poolPicker) canGrow() bool { return len(p.groups) < maxGroups && !p.hasFailedGroup() }

// missingGroups returns how many groups to open for a number of waiting streams. They connect in parallel.
func (p *poolPicker) missingGroups(waiting int) int {
	if !p.canGrow() {
		return 0
	}
	unplaced := max(0, int64(waiting)-p.totalRoom())
	return int((unplaced + p.share() - 1) / p.share())
}

// streamQueue has the streams that have found no group. It outlasts the pickers.
type streamQueue struct {
	mu      sync.Mutex // It guards waiting, and is held from the choice of a group until the stream counts there.
	waiting map[*inflight.Call]struct{}
}

// countWaiting forgets the streams that have ended, or that another picker has placed, and returns how many are left.
func (q *streamQueue) countWaiting() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	maps.DeleteFunc(q.waiting, func(c *inflight.Call, _ struct{}) bool { return c.Err() != nil || c.WasSent() })
	return len(q.waiting)
}
