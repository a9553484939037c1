package picker

import (
	"slices"

	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

// demandOf describes what the client needs to know about the members, apart from what its connections carry.
func (e *endpointSet) demandOf(snapshot *prober.Snapshot, asked bool) route.Demand {
	return route.Demand{Snapshot: snapshot, Asked: asked, FollowsQuorum: e.config.hasManyCallers, StallTolerance: e.config.StallTolerance}
}

// reportDemand tells the prober how often to check each member. It also has all of them checked if a connection has
// shown a change while there are calls, which may be waiting for a new leader.
func (e *endpointSet) reportDemand(asked bool, wake *schedule.Schedule) {
	snapshot := unprobed(e.probed)
	if e.probes != nil {
		snapshot, _ = e.probes.Snapshot()
	}
	demand, changed := e.demandOf(snapshot, asked), false
	for _, s := range e.slots {
		use, members := s.conn.Use(wake), []prober.Endpoint{s.endpoint}
		if s.origin == originFallback {
			members = e.probed // A shared endpoint can lead to each of them.
		}
		for _, member := range members {
			demand.Members = append(demand.Members, route.MemberUse{Use: use, Endpoint: member, State: s.health(snapshot).State})
		}
		changed = s.conn.Changes.Take(snapshot.Leader.Term) || changed
	}
	if e.probes == nil {
		return
	}
	e.probes.SetIntervals(demand.Intervals())
	if changed && slices.ContainsFunc(demand.Members, func(m route.MemberUse) bool { return m.Called }) {
		e.probes.CheckNow()
	}
}
