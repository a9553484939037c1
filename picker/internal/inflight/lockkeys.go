package inflight

import (
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
)

// lockCleanup is how long a member that works may take to delete the key of a cancelled Lock or Campaign.
const lockCleanup = rpc.RequestTimeout

// LockKeys holds the keys of the Lock and Campaign calls that a member may still delete. It is safe for concurrent use.
type LockKeys struct {
	mu   sync.Mutex
	keys map[rpc.LockKey]lockCalls
}

// lockCalls are the calls for one key that a member has had.
type lockCalls struct {
	inFlight int
	began    time.Time // When the latest did.
	givenUp  time.Time // When one last was. Zero if none was.
}

func (k *LockKeys) begin(now time.Time, key rpc.LockKey) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.keys == nil {
		k.keys = make(map[rpc.LockKey]lockCalls)
	}
	calls := k.keys[key]
	calls.inFlight++
	calls.began = now
	k.keys[key] = calls
}

func (k *LockKeys) end(now time.Time, key rpc.LockKey, givenUp bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	calls := k.keys[key]
	if calls.inFlight--; givenUp && key.Lease != 0 {
		calls.givenUp = now
	}
	if k.keys[key] = calls; calls.inFlight == 0 && calls.givenUp.IsZero() {
		delete(k.keys, key)
	}
}

// PinnedAt returns when the member last got a call for a key that it may still delete, and otherwise zero.
func (k *LockKeys) PinnedAt(key rpc.LockKey) time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.keys[key].began
}

// Any reports whether a lock waits on the connection, or its repetition would have to.
func (k *LockKeys) Any() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.keys) > 0
}

// ForgetDeleted unpins abandoned locks once their member has been usable for lockCleanup.
func (k *LockKeys) ForgetDeleted(worksSince time.Time, wake *schedule.Schedule) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for key, calls := range k.keys {
		if calls.inFlight == 0 && !wake.WakeIfPending(schedule.Later(calls.givenUp, worksSince).Add(lockCleanup)) {
			delete(k.keys, key)
		}
	}
}
