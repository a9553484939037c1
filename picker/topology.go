package picker

import (
	"cmp"
	"slices"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/prober"
)

// view is the state of an endpointSet at one moment.
type view struct {
	route.Topology
	reported *prober.Snapshot // What the application is told.
	probed   bool             // There is a prober.
	targeted bool             // See channelConfig.
	// The view has to be read again when one of these channels is closed.
	outdated, discovered <-chan struct{}
}

func newTopology(slots []*slot, cluster membership.ID, snapshot *prober.Snapshot, unresolved error) route.Topology {
	t := route.Topology{Overall: failedState(unresolved), Conns: make([]route.ConnState, 0, len(slots))}
	for _, s := range slots {
		c := route.ConnState{Conn: s.conn, State: s.state, Health: s.healthAmong(slots, snapshot), Unresponsive: s.liveness.unresponsive, Answered: s.liveness.witnessSince}
		if s.isReady() && !s.isVerified(cluster) {
			c.State = stillConnecting
		}
		if progressOf(c.State) >= progressOf(t.Overall) {
			t.Overall = c.State
		}
		t.Conns = append(t.Conns, c)
	}
	return t
}

// progressOf orders connectivity states. A channel is in the best state of its connections.
func progressOf(s balancer.State) int {
	return slices.Index([]connectivity.State{connectivity.TransientFailure, connectivity.Connecting, connectivity.Ready}, s.ConnectivityState)
}

// health returns what the snapshot says about the slot's endpoint.
func (s *slot) health(snapshot *prober.Snapshot) prober.Member {
	if i := slices.IndexFunc(snapshot.Members, s.leadsTo); i >= 0 {
		return snapshot.Members[i]
	}
	return prober.Member{Endpoint: s.endpoint.Address, ID: s.endpoint.Member, State: prober.Unknown}
}

func (s *slot) leadsTo(m prober.Member) bool {
	return m.Endpoint == s.endpoint.Address && (s.endpoint.Member == 0 || s.endpoint.Member == m.ID)
}

// healthAmong lets the calls on a shared endpoint fail over with the member that they reached.
func (s *slot) healthAmong(slots []*slot, snapshot *prober.Snapshot) prober.Member {
	if s.origin != originFallback {
		return s.health(snapshot)
	}
	who, _ := s.identity.result()
	for _, other := range slots {
		// The prober knows no ID for a member that has never passed a check.
		reported, _ := other.identity.result()
		health := other.health(snapshot)
		if who.Member != 0 && who.Member == cmp.Or(health.ID, reported.Member) && isFailing(health) {
			health.Endpoint, health.ID = s.endpoint.Address, who.Member
			return health
		}
	}
	return prober.Member{Endpoint: s.endpoint.Address, ID: who.Member, State: route.StateFallback}
}

func isFailing(m prober.Member) bool {
	return m.State == prober.Unhealthy || (m.State == prober.Excluded && !m.Draining)
}
