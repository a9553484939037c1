package route

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// When a Lock or Campaign is cancelled, etcd deletes its key, and a member that was cut off does so when it
// returns. By then a repetition with the same lease may hold the lock under that key, and the next waiter
// gets it too. So the policy never ends such a call or its connection. If the caller gives it up, its key
// is pinned: the repetition goes to the same member, where it follows the deletion as it would on a connection of its own.

// canDeleteKeys takes a member without a connection for one that has crashed. Its state does not matter otherwise.
func (c candidate) canDeleteKeys() bool { return c.connected() && !c.health.NotInCluster }

// wayTo returns c itself, or else a connection to its member that has taken its place, or nil.
func wayTo(c candidate, all []candidate) *candidate {
	i := slices.IndexFunc(all, c.is)
	if i < 0 {
		i = slices.IndexFunc(all, func(o candidate) bool { return o.connected() && c.hasSameMemberAs(o) })
	}
	if i < 0 {
		return nil
	}
	return &all[i]
}

func (c candidate) hasSameMemberAs(other candidate) bool {
	if c.health.ID == 0 {
		return c.conn.Address == other.conn.Address
	}
	return c.health.ID == other.health.ID
}

// pinnedMember returns the member that may still delete the key. It is nil if the client has no endpoint for it any more.
func (r *routes) pinnedMember(key rpc.LockKey) (member *candidate, isPinned bool) {
	if key.Lease == 0 {
		return nil, false
	}
	var latest time.Time
	for _, conns := range [][]candidate{r.retired, r.all} {
		for _, c := range conns {
			if at := c.conn.Locks.PinnedAt(key); at.After(latest) && c.canDeleteKeys() {
				member, latest = wayTo(c, r.all), at
			}
		}
	}
	return member, !latest.IsZero()
}
