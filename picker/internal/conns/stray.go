package conns

import (
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

// A given endpoint is used without verification, because the prober checks who answers there. But the prober has a
// connection of its own, and each connection stays at the address that the name had when it was made. So after a member has
// moved, the checks can reach it while the data connection leads to whoever has taken its old address. Such a connection is
// *astray*. It gets no calls, and is replaced once the endpoint passes its checks.

// strayRedialInterval is the time between two replacements if each is astray too, as while DNS caches disagree.
const strayRedialInterval = 5 * time.Second

// minStrayExclusion is less than the time after which the prober dials an excluded endpoint anew. A shorter exclusion, as
// while the prober learns the new IDs of a restored cluster, says nothing against the connection.
const minStrayExclusion = 10 * time.Second

const strayReason = "the connection for calls was made when this endpoint led outside the cluster"

// findStrays marks the connections that are astray. That is one which has lasted through a long exclusion of its
// endpoint, or one whose peer has named another cluster than the prober's.
func (set *Set) findStrays(snapshot *prober.Snapshot, wake *schedule.Schedule) {
	ours := set.confirmedCluster(snapshot)
	for _, s := range set.slots {
		peer, _ := s.identity.result()
		checked := s.health(snapshot)
		isElsewhere := peer.Cluster != 0 && peer.Cluster != ours && peer.Member != checked.ID
		s.isHealthy = checked.State == prober.Healthy
		isLongExcluded := checked.NotInCluster && !wake.WakeIfPending(checked.Since.Add(minStrayExclusion))
		s.wasExcluded = s.isReady() && (s.wasExcluded || isLongExcluded)
		s.isAstray = s.origin == originGiven && (s.wasExcluded || ours != 0 && isElsewhere)
	}
}

// confirmedCluster returns the cluster of a healthy member that both the checks and a data connection have reached, or zero.
// There is none after a restore with new IDs until the prober has seen them, so no connection looks astray meanwhile.
func (set *Set) confirmedCluster(snapshot *prober.Snapshot) membership.ID {
	for _, s := range set.slots {
		peer, _ := s.identity.result()
		if checked := s.health(snapshot); checked.State == prober.Healthy && s.isIdentified() && peer.Member == checked.ID {
			return peer.Cluster
		}
	}
	return 0
}

// needsNewAddress reports whether it is time to replace a connection that is astray.
func (s *slot) needsNewAddress(snapshot *prober.Snapshot, wake *schedule.Schedule) bool {
	return s.isAstray && !isFailing(s.health(snapshot)) && !wake.WakeIfPending(s.usableSince.Add(strayRedialInterval))
}

// asStray returns the health of a connection that is astray, given that of its endpoint.
func asStray(checked prober.Member) prober.Member {
	if checked.NotInCluster {
		return checked
	}
	return prober.Member{Endpoint: checked.Endpoint, State: prober.Excluded, NotInCluster: true, Since: checked.Since, Reason: strayReason}
}

func (s *slot) isIdentified() bool {
	peer, _ := s.identity.result()
	return peer.Cluster != 0
}
