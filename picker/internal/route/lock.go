package route

import (
	"slices"
	"time"

	"google.golang.org/grpc/balancer"
)

// When a Lock or Campaign is cancelled, etcd deletes its key, and a member that was cut off does so when it
// returns. By then a repetition with the same lease may hold the lock under that key, and the next waiter
// gets it too. So the policy never ends such a call or its connection. If the caller gives it up, its key
// is pinned: the repetition goes to the same member, where it follows the deletion as it would on a connection of its own.

// lockCleanup is how long a member that works may take to delete the key. It is etcd's default request timeout.
const lockCleanup = retryLimit

// lockRequest is the request of Lock and Campaign. Their types belong to the etcd server, which clients must not import.
type lockRequest interface {
	GetName() []byte
	GetLease() int64
}

// lockKey is what etcd makes the key of. Without a lease it grants a new one, so no other call has that key.
type lockKey struct {
	name  string
	lease int64
}

// lockCalls are the calls for one key that a member has had.
type lockCalls struct {
	inFlight int
	began    time.Time // When the latest did.
	givenUp  time.Time // When one last was. Zero if none was.
}

// lockKeys holds the keys that a member may still delete. The lock of its Conn guards it.
type lockKeys map[lockKey]lockCalls

func (k *lockKeys) begin(now time.Time, key lockKey) {
	if *k == nil {
		*k = make(lockKeys)
	}
	calls := (*k)[key]
	calls.inFlight++
	calls.began = now
	(*k)[key] = calls
}

func (k lockKeys) end(now time.Time, key lockKey, givenUp bool) {
	calls := k[key]
	if calls.inFlight--; givenUp && key.lease != 0 {
		calls.givenUp = now
	}
	if k[key] = calls; calls.inFlight == 0 && calls.givenUp.IsZero() {
		delete(k, key)
	}
}

// pinnedAt returns when the member last got a call for a key that it may still delete, and otherwise zero.
func (m *Conn) pinnedAt(key lockKey) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lockKeys[key].began
}

// hasLockKeys reports whether a lock waits on the connection, or its repetition would have to.
func (m *Conn) hasLockKeys() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.lockKeys) > 0
}

// forgetDeletedKeys unpins abandoned locks once their member has been usable for lockCleanup.
func (m *Conn) forgetDeletedKeys(worksSince time.Time, wake *Schedule) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, calls := range m.lockKeys {
		if calls.inFlight == 0 && !wake.WaitUntil(later(calls.givenUp, worksSince).Add(lockCleanup)) {
			delete(m.lockKeys, key)
		}
	}
}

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
func (p *picker) pinnedMember(key lockKey) (member *candidate, isPinned bool) {
	if key.lease == 0 {
		return nil, false
	}
	var latest time.Time
	for _, conns := range [][]candidate{p.retired, p.all} {
		for _, c := range conns {
			if at := c.conn.pinnedAt(key); at.After(latest) && c.canDeleteKeys() {
				member, latest = wayTo(c, p.all), at
			}
		}
	}
	return member, !latest.IsZero()
}

// chooseForLock spreads the calls, so that the restart of one member fails only its share. Like any write, they
// wait while there may be no leader.
func (p *picker) chooseForLock(now time.Time, call *call) (*candidate, error) {
	if member, isPinned := p.pinnedMember(call.key); member != nil {
		return member, nil
	} else if isPinned {
		return nil, balancer.ErrNoSubConnAvailable
	}
	if writer, err := p.chooseForWrite(now, call); err != nil || p.needsBarrier {
		return writer, err
	}
	return leastLoaded(p.calls, p.turns.locks.Add(1), func(c *candidate) int32 { return c.conn.count(lock) }), nil
}
