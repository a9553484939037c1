package route

import "time"

// When a Lock or Campaign is cancelled, etcd deletes its key, and a member that was cut off does so when it
// returns. By then a repetition with the same lease may hold the lock under that key, and the next waiter
// gets it too. So the policy never ends such a call or its connection. If the caller gives it up, the
// repetition goes to the same member, where it follows the deletion as it would on a connection of its own.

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
	givenUp  time.Time // When one last was. Zero if none was.
}

// lockKeys holds the keys that a member may still delete. The lock of its Conn guards it.
type lockKeys map[lockKey]lockCalls

func (k *lockKeys) begin(key lockKey) {
	if *k == nil {
		*k = make(lockKeys)
	}
	calls := (*k)[key]
	calls.inFlight++
	(*k)[key] = calls
}

func (k lockKeys) end(now time.Time, key lockKey, givenUp bool) {
	calls := k[key]
	if calls.inFlight--; givenUp {
		calls.givenUp = now
	}
	if k[key] = calls; calls == (lockCalls{}) {
		delete(k, key)
	}
}

// mayDelete reports whether the member has a call for the key, or may still be cleaning up after one.
func (m *Conn) mayDelete(key lockKey) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, known := m.lockKeys[key]
	return known && key.lease != 0
}

// forgetDeletedKeys is for a member against which nothing has spoken since the given time.
func (m *Conn) forgetDeletedKeys(worksSince time.Time, wake *Schedule) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, calls := range m.lockKeys {
		if calls.inFlight == 0 && !wake.WaitUntil(later(calls.givenUp, worksSince).Add(lockCleanup)) {
			delete(m.lockKeys, key)
		}
	}
}

// chooseForLock spreads the calls, so that the restart of one member fails only its share. Like any write, they
// wait while there may be no leader.
func (p *picker) chooseForLock(now time.Time, call *call) (*candidate, error) {
	for i := range p.all {
		if c := &p.all[i]; c.connected() && c.rank() != rankExcluded && c.conn.mayDelete(call.key) {
			return c, nil
		}
	}
	if writer, err := p.chooseForWrite(now, call); err != nil || p.needsBarrier {
		return writer, err
	}
	return leastLoaded(p.calls, p.turns.locks.Add(1), func(c *candidate) int32 { return c.conn.count(lock) }), nil
}
