// Package leaselog is for the picker's calls and streams, and finds the leases that a client loses while it renews them.
// It only observes: no decision depends on it.
//
// etcd says that a lease is gone only in the response to a renewal. But clientv3 gives a lease up as soon as it has had no
// response for the TTL, and then asks no more. Nor does a client say when it stops renewing on purpose. So a lease whose
// TTL passes counts as lost only if something has hindered its renewal, see [ledger.isHindered].
//
//	ledger.go   the rules; it has no goroutine, lock, clock or I/O
//	monitor.go  runs the ledger for one channel, and reports to its log
package leaselog

import (
	"cmp"
	"time"

	"github.com/quorumwise/quorumwise/prober/incident"
)

// These are the reasons for the loss of a lease.
const (
	Expired incident.Reason = "expired" // etcd has said that it is gone.
	Overdue incident.Reason = "overdue" // It has gone unrenewed for its TTL.
)

const (
	// sweepInterval is the time between two looks at all leases. One that is minStall late shows a stall of this process.
	sweepInterval, minStall = time.Second, 500 * time.Millisecond
	// minWait is how long a renewal must have waited to count as hindered.
	minWait = 500 * time.Millisecond
	// renewalTick is how much clientv3's renewal can follow a third of the TTL.
	renewalTick = 500 * time.Millisecond
	// With more than manyLeases, those that were revoked or have had no renewal are remembered only for briefRetention.
	// clientv3's first renewal follows the grant at once, and many leases never get one.
	manyLeases, briefRetention = 10_000, 2 * time.Second
	// retention is how long an expired lease is remembered, in case its owner was stopped and returns.
	retention = 10 * time.Minute
	// maxRevocationTime is how long a revocation can be under way. If the lease lives longer, the revocation has failed.
	maxRevocationTime = time.Minute
	// maxLeases bounds the memory to about 20 MB. Further leases are treated like unknown ones.
	maxLeases = 100_000
)

// ID is etcd's ID of a lease.
type ID int64

// Owner identifies a client of the gateway. It is zero in the library.
type Owner struct{ Address, UserAgent string }

type lease struct {
	owner    Owner
	ttl      time.Duration
	answered time.Time // When it was last granted or renewed.

	isRenewed    bool      // Its owner has sent a renewal.
	waitingSince time.Time // When the oldest renewal without a response was sent, or zero.
	revoked      time.Time // When its owner last asked for that.
	lost         incident.Reason
}

func (e *lease) expires() time.Time { return e.answered.Add(e.ttl) }

func (e *lease) isRevoked() bool { return e.answered.Sub(e.revoked) < maxRevocationTime }

// wasKeptUntil reports whether its owner had left out no renewal by the given time.
func (e *lease) wasKeptUntil(t time.Time) bool {
	return e.isRenewed && !t.IsZero() && t.Before(e.answered.Add(e.ttl/2+renewalTick))
}

// ledger follows the leases of one channel, across its keepalive streams. The zero value is empty.
type ledger struct {
	leases map[ID]*lease
	swept  time.Time
	// blockedSince is when keepalive streams ceased to work, so that no renewal reaches us. It is zero while they work.
	blockedSince time.Time
	losses       []incident.Event // Those that have not been reported yet.
}

// add returns the entry even if there is no room to keep it.
func (l *ledger) add(now time.Time, id ID, ttl time.Duration) *lease {
	if len(l.leases) == 0 {
		l.leases = make(map[ID]*lease)
		l.swept = now
	}
	e := &lease{ttl: ttl, answered: now}
	if len(l.leases) < maxLeases {
		l.leases[id] = e
	}
	return e
}

func (l *ledger) onRenewal(now time.Time, id ID, owner Owner) {
	e := l.leases[id]
	if e == nil {
		return
	}
	e.owner = owner
	e.isRenewed = true
	if now.Before(e.expires()) { // Later ones are no sign of a loss: the client may also renew through another gateway.
		e.waitingSince = cmp.Or(e.waitingSince, now)
		e.lost = "" // etcd has kept it through an outage, and so has its owner.
	}
}

// onCancel takes in that the caller no longer wants the response to a renewal. After a long wait, that is its timeout.
func (l *ledger) onCancel(now time.Time, id ID) {
	if e := l.leases[id]; e != nil && now.Sub(e.waitingSince) < 2*minWait {
		e.waitingSince = time.Time{}
	}
}

func (l *ledger) onResponse(now time.Time, id ID, ttl time.Duration, owner Owner) {
	e, isKnown := l.leases[id]
	if !isKnown {
		e = l.add(now, id, 0)
	}
	e.owner = owner
	e.isRenewed = true
	if ttl > 0 {
		l.judge(now, e)
	} else if !e.wasLeftToExpire(now) {
		l.lose(e, Expired, 0)
	}
	e.answered = now
	e.ttl = max(ttl, 0)
	e.waitingSince = time.Time{}
}

// wasLeftToExpire reports whether the library's own program has sent no renewal in time, although it ran and nothing hindered
// it. A gateway cannot know that of its client.
func (e *lease) wasLeftToExpire(now time.Time) bool {
	isInLibrary := e.owner == Owner{}
	hasPassed := e.ttl > 0 && now.After(e.expires())
	return isInLibrary && hasPassed && e.lost == "" && e.waitingSince.IsZero()
}

func (l *ledger) onRevocation(now time.Time, id ID) {
	e := l.leases[id]
	if e == nil {
		return
	}
	l.judge(now, e)
	if now.Before(e.expires()) { // Otherwise its owner only cleans up.
		e.revoked = now
	}
}

// onRevoked takes in that etcd has confirmed a revocation.
func (l *ledger) onRevoked(now time.Time, id ID) {
	if e := l.leases[id]; e != nil {
		e.revoked = now
	}
}

// onNotFound takes in that a write has used a lease that is gone. A gateway has no other sign that its client was stopped.
func (l *ledger) onNotFound(id ID) {
	if e := l.leases[id]; e != nil && e.isRenewed {
		l.lose(e, Expired, 0)
	}
}

func (l *ledger) onBlocked(since time.Time) { l.blockedSince = cmp.Or(l.blockedSince, since) }

// onUnblocked first judges the leases whose TTL has passed meanwhile.
func (l *ledger) onUnblocked(now time.Time) {
	if !l.blockedSince.IsZero() && now.Sub(l.blockedSince) >= minWait {
		l.sweep(now)
	}
	l.blockedSince = time.Time{}
}

// advance has to precede every other method. After a stall, they would otherwise hide what has expired in it.
func (l *ledger) advance(now time.Time) {
	if now.Sub(l.swept) >= sweepInterval {
		l.sweep(now)
	}
}

func (l *ledger) sweep(now time.Time) {
	for id, e := range l.leases {
		l.judge(now, e)
		if now.After(l.keepUntil(e)) {
			delete(l.leases, id)
		}
	}
	l.swept = now
}

func (l *ledger) keepUntil(e *lease) time.Time {
	isCrowded := len(l.leases) > manyLeases
	switch {
	case isCrowded && e.isRevoked():
		return e.revoked.Add(briefRetention)
	case isCrowded && !e.isRenewed:
		return e.answered.Add(briefRetention)
	case !e.isRenewed, e.isRevoked(), len(l.leases) > maxLeases/2:
		return e.expires().Add(sweepInterval)
	}
	return e.expires().Add(retention)
}

// judge counts a lease as lost if its TTL has passed although its owner wanted to renew it.
func (l *ledger) judge(now time.Time, e *lease) {
	if e.ttl == 0 || now.Before(e.expires()) {
		return
	}
	if stall := now.Sub(l.swept) - sweepInterval; stall >= minStall && e.wasKeptUntil(l.swept) {
		l.lose(e, Overdue, stall)
	} else if l.isHindered(now, e) {
		l.lose(e, Overdue, 0)
	}
}

// isHindered reports whether a renewal has had no response, or could not be sent for lack of a stream.
func (l *ledger) isHindered(now time.Time, e *lease) bool {
	isUnanswered := !e.waitingSince.IsZero() && now.Sub(e.waitingSince) >= minWait
	return isUnanswered || e.wasKeptUntil(l.blockedSince)
}

// lose reports a lease once, and corrects the reason if etcd later says that it is gone.
func (l *ledger) lose(e *lease, reason incident.Reason, stall time.Duration) {
	if e.isRevoked() || e.lost == reason || e.lost == Expired {
		return
	}
	loss := incident.Event{
		Action: incident.Failed, Kind: incident.Lease, Reason: reason, Weight: incident.Serious, Corrects: e.lost, Stall: stall,
		Client: e.owner.Address, UserAgent: e.owner.UserAgent,
	}
	switch {
	case e.ttl == 0:
		loss.Weight = incident.Incidental // We have never seen it alive, so the caller may have given a wrong ID.
	case stall > 0:
		loss.Detail = "a lease has gone unrenewed for its TTL, because this process did not run"
		loss.Remedy = "look for a paused machine or container, swapping or a CPU quota, or use a longer TTL"
	case reason == Expired:
		loss.Detail = "a lease that its client has been renewing is gone"
		loss.Remedy = "unless etcd has had an outage or a restore, look for a pause of that client, or for a revocation by another"
	}
	e.lost = reason
	l.losses = append(l.losses, loss)
}
