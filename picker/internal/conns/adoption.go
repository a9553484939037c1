package conns

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// adoptionWait is how long the discovered members stay unused while the client's own connections have yet to report
// their cluster ID. After that they are adopted anyway, because those connections may lead to a frozen member.
const adoptionWait = time.Second

// adoption decides whether a client uses, or adopts, the members that discovery has found.
//
// Discovery has its own connections, and can be shared with other clients. If one DNS name leads to several clusters, it can
// therefore find another cluster than the one that this client has been talking to. The client must then stay where it is.
type adoption struct {
	cluster      membership.ID // The cluster of the discovered members, or zero if there are none.
	discoveredAt time.Time     // When discovery first reported that cluster. It is reset on a confirmation.
	accepted     bool          // The client uses the discovered members.
	// otherCluster is the different cluster that a connection to one of the client's own endpoints has reported, or zero.
	otherCluster membership.ID
}

// next returns the adoption that follows from discovery's latest cluster ID and from the identities of the connections.
// Only the connections to the client's own endpoints count. One that reports the discovered cluster is enough to accept it.
//
// Otherwise the members are refused if such a connection has reported another cluster, and wait for at most adoptionWait
// while one has yet to report. Accepted members are judged again only when discovery finds another cluster, or when
// [fallbackHasLeft].
func (a adoption) next(now time.Time, discovered membership.ID, slots []*slot, wake *schedule.Schedule) adoption {
	if discovered != a.cluster {
		a = adoption{cluster: discovered, discoveredAt: now}
	}
	if discovered == 0 || (a.accepted && !fallbackHasLeft(discovered, slots)) {
		return a
	}
	identityPending := false
	for _, s := range slots {
		peer, attempted := s.identity.result()
		switch {
		case s.origin == originDiscovered:
		case peer.Cluster == discovered:
			return adoption{cluster: discovered, accepted: true}
		case peer.Cluster != 0:
			a.otherCluster = peer.Cluster
		case !attempted && s.state.ConnectivityState != connectivity.TransientFailure:
			identityPending = true
		}
	}
	waiting := identityPending && wake.WakeIfPending(a.discoveredAt.Add(adoptionWait))
	a.accepted = !a.hasMismatch() && !waiting
	return a
}

func (a adoption) hasMismatch() bool { return a.otherCluster != 0 }

// fallbackHasLeft reports whether a shared endpoint now leads to another cluster than the given one, as after a
// migration. The official client would follow the endpoint there, so the adopted members have to be given up.
//
// A name that still resolves to a healthy member has not left. One of its records is then the old address of a member that
// has moved, and [Set.redialPinned] dials the name again until that record is gone.
func fallbackHasLeft(cluster membership.ID, slots []*slot) bool {
	return slices.ContainsFunc(slots, func(s *slot) bool {
		peer, _ := s.identity.result()
		isElsewhere := s.origin == originFallback && peer.Cluster != 0 && peer.Cluster != cluster
		return isElsewhere && !slices.ContainsFunc(slots, func(member *slot) bool {
			works := member.isHealthy && member.isUsable(cluster)
			return works && s.identity.resolvedTo(member.endpoint.Address)
		})
	})
}

// Warnings returns one warning if the discovered members are not used because they belong to another cluster, and
// otherwise none.
func (set *Set) Warnings() []prober.Warning {
	a := set.adoption
	if !a.hasMismatch() {
		return nil
	}
	return []prober.Warning{{
		Cause:  discovery.CauseMixedClusters,
		Detail: fmt.Sprintf("this client is connected to cluster %v, but the members found behind its endpoint belong to cluster %v", a.otherCluster, a.cluster),
		Remedy: "use endpoints that lead to one cluster only",
	}}
}
