package conns

import (
	"time"

	"github.com/cenkalti/backoff/v4"

	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

// If a TCP load balancer is the only way to the members, each member gets a *pinned* slot with the load balancer's
// address. Nothing in a connection request can ask for a particular member. So the slot connects, identifies its peer, and
// connects again until that is the right one.

const (
	// These give the backoff between two connections. Reaching one of n members takes about n connections, so it grows
	// slowly: the first twenty take 0.6 s together.
	firstRedialDelay = time.Millisecond
	redialGrowth     = 1.3
	maxRedialDelay   = 10 * time.Second
	// minPinTimeout is how long a connection may stay unidentified before it is replaced, because it has probably reached
	// a frozen member. The timeout doubles each time, up to maxPinTimeout, in case the network is only slow.
	minPinTimeout, maxPinTimeout = 500 * time.Millisecond, 20 * time.Second
	// holdOpenFor is how long after the start of a search its connections to wrong members stay open. If they were closed at
	// once, a load balancer that prefers the member with the fewest connections would pick the same member each time. The
	// prober (memberconn.go) and discovery (ask.go) hold their own connections open for the same reason.
	holdOpenFor = 3 * time.Second
)

// pinSearch paces the connections that a pinned slot makes to reach its member. The zero value means that no search is
// in progress.
type pinSearch struct {
	began    time.Time
	lastDial time.Time
	delay    time.Duration   // The least time from lastDial to the next connection.
	delays   backoff.BackOff // The source of the following delays.
	timeout  time.Duration   // How long after lastDial an unidentified connection is replaced.

	heldOpen   []*subConn // The connections to wrong members that are kept open, see holdOpenFor.
	holdIsOver bool       // The search has lasted for holdOpenFor.
}

// redialPinned replaces the connection of each pinned slot that has not reached its member. Such a connection carries no
// calls. There is no search for a failing member: the prober, which clients can share, finds out when that is back.
//
// The pause between connections grows from firstRedialDelay to maxRedialDelay. A connection whose member does not identify
// itself is replaced after a timeout that doubles from minPinTimeout to maxPinTimeout.
func (set *Set) redialPinned(now time.Time, snapshot *prober.Snapshot, wake *schedule.Schedule) {
	for _, s := range set.slotsAndReplacements() {
		if !s.searches() || s.isVerified(set.adoption.cluster) || isFailing(s.health(snapshot)) {
			s.search.stop()
		} else if _, wrongMember := s.identity.result(); s.search.advance(now, wrongMember, wake) {
			s.search.discard(s.sub, wrongMember)
			set.openSubConn(s)
		}
	}
}

// searches reports whether the slot connects again while it is not verified. Apart from a pinned slot, a fallback does so
// once it has reached a stranger, see [fallbackHasLeft].
func (s *slot) searches() bool {
	hasMetStranger := s.isIdentified() || !s.search.began.IsZero()
	return s.isPinned() || s.origin == originFallback && hasMetStranger
}

// advance starts or continues the search, and reports whether the slot's connection is to be replaced now.
// wrongMember is false while the identification of that connection has no result.
func (p *pinSearch) advance(now time.Time, wrongMember bool, wake *schedule.Schedule) (redial bool) {
	if p.lastDial.IsZero() {
		p.began, p.lastDial, p.timeout = now, now, minPinTimeout
		p.delays = backoff.NewExponentialBackOff(backoff.WithInitialInterval(firstRedialDelay), backoff.WithMultiplier(redialGrowth),
			backoff.WithMaxInterval(maxRedialDelay), backoff.WithMaxElapsedTime(0))
	}
	if p.holdIsOver = !wake.WakeIfPending(p.began.Add(holdOpenFor)); p.holdIsOver {
		p.closeHeld()
	}
	if wake.WakeIfPending(p.lastDial.Add(p.delay)) {
		return false
	}
	if !wrongMember {
		if wake.WakeIfPending(p.lastDial.Add(p.timeout)) {
			return false
		}
		p.timeout = min(2*p.timeout, maxPinTimeout)
	}
	p.lastDial, p.delay = now, p.delays.NextBackOff()
	return true
}

// discard takes over a subchannel that its slot no longer uses, and either holds it open or shuts it down.
func (p *pinSearch) discard(replaced *subConn, wrongMember bool) {
	replaced.owner.Store(nil)
	if wrongMember && !p.holdIsOver {
		p.heldOpen = append(p.heldOpen, replaced)
	} else {
		replaced.shutdown()
	}
}

func (p *pinSearch) stop() {
	p.closeHeld()
	*p = pinSearch{}
}

func (p *pinSearch) closeHeld() {
	for _, wrong := range p.heldOpen {
		wrong.shutdown()
	}
	p.heldOpen = nil
}
