package leaselog

import (
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/prober/incident"
)

// Monitor is told what happens to the leases of one channel. It is safe for concurrent use. A nil Monitor ignores all.
type Monitor struct {
	log func() *incident.Log

	mu       sync.Mutex // Guards the following fields.
	ledger   ledger
	timer    *time.Timer // It starts the next sweep, and is nil while there are no leases.
	isClosed bool
}

// NewMonitor returns a monitor that has to be closed. log returns the channel's current log.
func NewMonitor(log func() *incident.Log) *Monitor { return &Monitor{log: log} }

// OnGrant takes in a new lease, with its TTL in seconds.
func (m *Monitor) OnGrant(id ID, ttl int64) {
	m.update(func(now time.Time) { m.ledger.add(now, id, time.Duration(ttl)*time.Second) })
}

// OnRenewal takes in a renewal that a caller has sent.
func (m *Monitor) OnRenewal(id ID, owner Owner) {
	m.update(func(now time.Time) { m.ledger.onRenewal(now, id, owner) })
}

// OnCancel takes in that the caller has cancelled a renewal.
func (m *Monitor) OnCancel(id ID) { m.update(func(now time.Time) { m.ledger.onCancel(now, id) }) }

// OnResponse takes in the response to a renewal, with its TTL in seconds.
func (m *Monitor) OnResponse(id ID, ttl int64, owner Owner) {
	m.update(func(now time.Time) {
		m.ledger.onUnblocked(now)
		m.ledger.onResponse(now, id, time.Duration(ttl)*time.Second, owner)
	})
}

// OnRevocation takes in a revocation before it is sent, because the response to a renewal can overtake its own.
func (m *Monitor) OnRevocation(id ID) {
	m.update(func(now time.Time) { m.ledger.onRevocation(now, id) })
}

// OnRevoked takes in a revocation that has succeeded.
func (m *Monitor) OnRevoked(id ID) { m.update(func(now time.Time) { m.ledger.onRevoked(now, id) }) }

// OnNotFound takes in that etcd has refused a write because its lease is gone.
func (m *Monitor) OnNotFound(id ID) { m.update(func(time.Time) { m.ledger.onNotFound(id) }) }

// OnBlocked takes in that no renewal can be sent since the given time. A keepalive stream has broken or finds no member,
// or the login that precedes one has had no answer.
func (m *Monitor) OnBlocked(since time.Time) { m.update(func(time.Time) { m.ledger.onBlocked(since) }) }

// OnUnblocked takes in that a keepalive stream has been opened, or a login has succeeded.
func (m *Monitor) OnUnblocked() { m.update(func(now time.Time) { m.ledger.onUnblocked(now) }) }

// Close reports the last losses, since many programs exit as soon as they have lost a lease.
func (m *Monitor) Close() {
	m.update(func(now time.Time) {
		m.ledger.sweep(now)
		m.isClosed = true
		if m.timer != nil {
			m.timer.Stop()
		}
	})
}

// update reports the losses under the lock, so that a correction follows its loss. The log never blocks.
func (m *Monitor) update(change func(now time.Time)) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isClosed {
		return
	}
	now := time.Now()
	m.ledger.advance(now)
	change(now)
	for _, loss := range m.ledger.losses {
		m.log().Note(loss)
	}
	m.ledger.losses = nil
	if m.timer == nil && len(m.ledger.leases) > 0 && !m.isClosed {
		m.timer = time.AfterFunc(m.ledger.swept.Add(sweepInterval).Sub(now), m.onTimer)
	}
}

func (m *Monitor) onTimer() { m.update(func(time.Time) { m.timer = nil }) }
