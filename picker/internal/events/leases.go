package events

import (
	"maps"
	"time"

	"github.com/quorumwise/quorumwise/prober/incident"
)

// minLeasesToPrune keeps a stream with few leases from pruning them all the time.
const minLeasesToPrune = 64

// Leases finds the leases of one keepalive stream that their client has lost. The zero value is ready for use. It is not
// safe for concurrent use.
type Leases struct {
	byID    map[int64]lease
	pruneAt int // The size from which those that are no longer renewed are removed.
}

type lease struct {
	expires time.Time // According to the latest response.
	isLost  bool      // That response has been reported.
}

// OnResponse takes in the response to a renewal. It returns an event for the first response which shows that the lease is
// gone, or which comes after its TTL. etcd keeps a lease through an outage, but clientv3 gives it up after the TTL.
func (l *Leases) OnResponse(now time.Time, id, ttl int64) (_ incident.Event, isLost bool) {
	before, isKnown := l.byID[id]
	e := incident.Event{Action: incident.Failed, Kind: incident.Lease}
	switch {
	case ttl <= 0:
		e.Reason = Expired
	case isKnown && now.After(before.expires):
		e.Reason = Overdue
	}
	if l.byID == nil {
		l.byID = make(map[int64]lease)
	}
	l.byID[id] = lease{expires: now.Add(time.Duration(ttl) * time.Second), isLost: e.Reason != ""}
	return e, e.Reason != "" && !before.isLost
}

// Prune forgets the leases that are no longer renewed. It must not be called while other renewals are pending.
func (l *Leases) Prune(now time.Time) {
	if len(l.byID) >= max(l.pruneAt, minLeasesToPrune) {
		maps.DeleteFunc(l.byID, func(_ int64, known lease) bool { return now.After(known.expires) })
		l.pruneAt = 2 * len(l.byID)
	}
}
