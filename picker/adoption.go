package picker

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

// adoptionWait is how long discovered members wait for the client's own connection to name its cluster.
const adoptionWait = time.Second

// adoption decides whether a client uses the discovered members. Discovery is shared and has its
// own connections, so behind a name for several clusters it may find another one than the client did.
type adoption struct {
	offered  membership.ID // the cluster of the discovered members, or zero
	since    time.Time
	accepted bool
	foreign  membership.ID // the other cluster to which the client is connected, or zero
}

func (a adoption) next(now time.Time, offered membership.ID, slots []*slot, wake *schedule.Schedule) adoption {
	if offered != a.offered {
		a = adoption{offered: offered, since: now}
	}
	if offered == 0 || (a.accepted && !wasMovedFrom(offered, slots)) {
		return a
	}
	undecided := false
	for _, s := range slots {
		who, known := s.identity.result()
		switch {
		case s.origin == originDiscovered:
		case who.Cluster == offered:
			return adoption{offered: offered, accepted: true}
		case who.Cluster != 0:
			a.foreign = who.Cluster
		case !known && s.state.ConnectivityState != connectivity.TransientFailure:
			undecided = true
		}
	}
	waiting := undecided && wake.WakeIfPending(a.since.Add(adoptionWait))
	a.accepted = a.foreign == 0 && !waiting
	return a
}

// wasMovedFrom reports whether a shared endpoint has ended the connection to a cluster and now leads
// to another, where the official client would follow.
func wasMovedFrom(cluster membership.ID, slots []*slot) bool {
	return slices.ContainsFunc(slots, func(s *slot) bool {
		who, _ := s.identity.result()
		return s.origin == originFallback && who.Cluster != 0 && who.Cluster != cluster
	})
}

func (a adoption) warning() prober.Warning {
	return prober.Warning{
		Cause:  discovery.CauseMixedClusters,
		Detail: fmt.Sprintf("this client is connected to cluster %v, but the members found behind its endpoint belong to cluster %v", a.foreign, a.offered),
		Remedy: "use endpoints that lead to one cluster only",
	}
}
