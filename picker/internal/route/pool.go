package route

// The clients of the gateway share its connections, and so the limit of streams that etcd or a proxy sets on each: 100 behind
// HAProxy, and 128 behind nginx. So the gateway opens further groups of connections for its streams.
//
// A group takes new streams up to its *share*, which is half of the limit of one connection. All of them then fit on a single
// member beside the calls, and the rules within a group do not meet the limit.

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
)

const (
	// maxGroups bounds the connections to each member. Beyond it the groups exceed their shares, up to the rule of room.go.
	maxGroups = 64
	// groupIdleTimeout is how long a further group stays open without a stream.
	groupIdleTimeout = time.Minute
	// groupWait is how long streams wait for a group that lags the others in connecting. It outlasts gRPC's backoff after a
	// restart, and a handshake. Afterwards the other groups exceed their shares, because new connections may be impossible.
	groupWait = 3 * time.Second
)

// pool holds the groups of a policy. It belongs to the goroutine of its loop.
type pool struct {
	groups []*group // Oldest first. The first is never closed.
	lastID GroupID
	queue  *streamQueue
	// latest is nil while the first group takes all calls, as it does in the library or without a limit.
	latest *poolPicker
}

func newPool(c *common) *pool {
	return &pool{groups: []*group{newGroup(time.Time{}, firstGroup, c)}, queue: &streamQueue{waiting: make(map[*inflight.Call]struct{})}}
}

func (p *pool) first() *group     { return p.groups[0] }
func (p *pool) further() []*group { return p.groups[1:] }

// resize closes the idle groups, opens those that the waiting streams need, and returns all but the first.
func (p *pool) resize(wake *schedule.Schedule) (further []GroupID) {
	if p.latest == nil {
		return nil
	}
	waiting := p.queue.countWaiting()
	missing := min(p.latest.missingGroups(waiting), maxGroups-len(p.groups))
	if waiting == 0 {
		p.closeIdle(wake)
	}
	for range missing {
		p.lastID++
		p.groups = append(p.groups, newGroup(wake.Now, p.lastID, p.first().shared.common))
	}
	for _, g := range p.further() {
		further = append(further, g.id)
	}
	return further
}

// closeIdle leaves the connections of a closed group to the first one, for which they are like removed endpoints. So a call
// that has just been placed there finishes, or moves.
func (p *pool) closeIdle(wake *schedule.Schedule) {
	for _, g := range slices.Clone(p.further()) {
		// A group that cannot connect keeps trying while it is needed. Streams would wait for each successor.
		isNeeded := !g.laggingSince.IsZero() && p.latest.totalRoom() == 0
		if isNeeded || g.picker.pooledStreams() > 0 {
			g.usedAt = wake.Now
		}
		if !wake.WakeIfPending(g.usedAt.Add(groupIdleTimeout)) {
			maps.Copy(p.first().conns, g.conns)
			p.groups = slices.DeleteFunc(p.groups, func(other *group) bool { return other == g })
		}
	}
}

// newPicker returns the picker of the whole policy, once each group has planned its own.
func (p *pool) newPicker(onShortage func(), wake *schedule.Schedule) balancer.Picker {
	limit := p.lowestLimit()
	if onShortage == nil || limit == noLimit && len(p.groups) == 1 {
		p.latest = nil
		return p.first().picker
	}
	best := rankDisconnected
	for _, g := range p.groups {
		best = min(best, g.picker.bestRank())
	}
	p.latest = &poolPicker{limit: limit, queue: p.queue, onShortage: onShortage}
	for _, g := range p.groups {
		p.latest.groups = append(p.latest.groups, rankedGroup{picker: g.picker, readiness: g.observeLag(best, wake)})
	}
	return p.latest
}

// lowestLimit returns noLimit if no connection has a limit. A connection keeps its latest one through an outage.
func (p *pool) lowestLimit() int64 {
	lowest := int64(noLimit)
	for _, g := range p.groups {
		for _, c := range g.picker.all {
			if _, limit := c.conn.Streams.Usage(); limit > 0 {
				lowest = min(lowest, limit)
			}
		}
	}
	return lowest
}

// observeLag compares the group with the best one. So a new group gets no stream while it has reached only a failing member.
// In an outage all groups are alike, and a stream waits or fails by the rules of its group.
func (g *group) observeLag(best rank, wake *schedule.Schedule) readiness {
	if g.picker.bestRank() == best {
		g.laggingSince = time.Time{}
		return ready
	}
	g.laggingSince = cmp.Or(g.laggingSince, wake.Now)
	if wake.WakeIfPending(g.laggingSince.Add(groupWait)) {
		return awaited
	}
	return failed
}

// rankDisconnected is worse than the rank of any connection.
const rankDisconnected = rankExcluded + 1

func (r *routes) bestRank() rank {
	if len(r.calls) == 0 {
		return rankDisconnected
	}
	return r.calls[0].rank()
}

func (r *routes) pooledStreams() (total int64) {
	for _, c := range r.all {
		total += int64(c.conn.PooledStreams())
	}
	return total
}
