package conns

import (
	"cmp"
	"slices"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

// Topology returns the state of each connection and the health of its member, from which package route places calls.
// It sets only the fields Conns and Overall. A connection that is not verified yet shows as connecting.
func (set *Set) Topology(snapshot *prober.Snapshot) route.Topology {
	t := route.Topology{Overall: failedState(set.resolveErr), Conns: make([]route.ConnState, 0, len(set.slots))}
	for _, s := range set.slots {
		c := route.ConnState{
			Conn: s.conn, State: s.state, Health: s.healthOfPeer(set.slots, snapshot), ListedFirst: s.endpoint.Address == set.listedFirst,
			Stalled: s.liveness.stalled, Unresponsive: s.liveness.unresponsive, Answered: s.liveness.reachableSince,
		}
		if s.isReady() && !s.isVerified(set.adoption.cluster) {
			c.State = connectingState
		}
		if rankOf(c.State) >= rankOf(t.Overall) {
			t.Overall = c.State
		}
		t.Conns = append(t.Conns, c)
	}
	return t
}

// rankOf orders connectivity states from the worst to the best. A channel is in the best state of any of its connections.
func rankOf(s balancer.State) int {
	return slices.Index([]connectivity.State{connectivity.TransientFailure, connectivity.Connecting, connectivity.Ready}, s.ConnectivityState)
}

// TakeUsage returns what the connections carry, from which package route derives how often each member is checked.
//
// sawChange is true if a connection has been closed, or has had a response from a newer raft term, since the previous
// call. Either suggests that the snapshot is outdated.
func (set *Set) TakeUsage(snapshot *prober.Snapshot, wake *schedule.Schedule) (uses []route.MemberUse, sawChange bool) {
	for _, s := range set.slots {
		use, members := s.conn.Use(wake), []prober.Endpoint{s.endpoint}
		if s.origin == originFallback {
			members = set.members // The calls on a shared endpoint can be at any of the members.
		}
		health := s.health(snapshot)
		for _, member := range members {
			uses = append(uses, route.MemberUse{
				Use: use, Endpoint: member, State: health.State, Leads: health.Leads, Disconnected: !s.isWorking(set.adoption.cluster),
			})
		}
		sawChange = s.conn.Changes.Take(snapshot.Leader.Term) || sawChange
	}
	return uses, sawChange
}

// Status describes one slot to package report.
type Status struct {
	Conn     *inflight.Conn // It identifies the slot, also across reconnects.
	Endpoint prober.Endpoint
	Member   prober.State // The state that the prober gives the member at Endpoint.
	Fallback bool         // The slot is a shared endpoint that gets calls only if the members behind it cannot.
	Ready    bool         // The slot has a connection.
	Working  bool         // That connection is also verified, and is not unresponsive.
	Err      error        // Why the latest attempt to connect has failed. It is nil unless the slot is in that state.
}

// Statuses returns the status of each slot.
func (set *Set) Statuses(snapshot *prober.Snapshot) []Status {
	all := make([]Status, len(set.slots))
	for i, s := range set.slots {
		all[i] = Status{
			Conn: s.conn, Endpoint: s.endpoint, Member: s.health(snapshot).State, Fallback: s.origin == originFallback,
			Ready: s.isReady(), Working: s.isWorking(set.adoption.cluster),
		}
		if s.state.ConnectivityState == connectivity.TransientFailure {
			_, all[i].Err = s.state.Picker.Pick(balancer.PickInfo{})
		}
	}
	return all
}

// IndexOfMember returns the position in members of the one that an endpoint leads to, or -1.
func IndexOfMember(members []prober.Member, e prober.Endpoint) int {
	return slices.IndexFunc(members, func(m prober.Member) bool {
		return m.Endpoint == e.Address && (e.Member == 0 || e.Member == m.ID)
	})
}

// health returns what the snapshot says about the member at the slot's endpoint.
func (s *slot) health(snapshot *prober.Snapshot) prober.Member {
	if i := IndexOfMember(snapshot.Members, s.endpoint); i >= 0 {
		return snapshot.Members[i]
	}
	return prober.Member{Endpoint: s.endpoint.Address, ID: s.endpoint.Member, State: prober.Unknown}
}

// healthOfPeer returns the health of the member that the slot's connection has reached. For most slots, that is what the
// snapshot says about their endpoint.
//
// A fallback slot (see [originFallback]) has an endpoint that several members share, which the prober does not check. If
// its connection has reached a member that [isFailing] at another slot, it gets that member's health, so that its calls
// fail over too. Otherwise its state is [route.StateFallback].
func (s *slot) healthOfPeer(slots []*slot, snapshot *prober.Snapshot) prober.Member {
	if s.isAstray {
		return asStray(s.health(snapshot))
	}
	if s.origin != originFallback {
		return s.health(snapshot)
	}
	peer, _ := s.identity.result()
	for _, other := range slots {
		// The prober knows no ID for a member that has never passed a check. The other slot may have identified it.
		otherPeer, _ := other.identity.result()
		health := other.health(snapshot)
		if peer.Member != 0 && peer.Member == cmp.Or(health.ID, otherPeer.Member) && isFailing(health) {
			health.Endpoint, health.ID = s.endpoint.Address, peer.Member
			return health
		}
	}
	return prober.Member{Endpoint: s.endpoint.Address, ID: peer.Member, State: route.StateFallback}
}

// isFailing reports whether a member is ejected, or excluded for another reason than a drain.
func isFailing(m prober.Member) bool {
	return m.State == prober.Unhealthy || (m.State == prober.Excluded && !m.Draining)
}
