package picker

import (
	"time"

	"github.com/cenkalti/backoff/v4"

	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

const (
	// Reaching one of n members through a load balancer takes about n connections, so the delay
	// between them grows slowly: the first twenty take 0.6 s.
	firstRedialDelay = time.Millisecond
	redialGrowth     = 1.3
	maxRedialDelay   = 10 * time.Second
	// A pinned connection that is not identified in time has probably reached a frozen member. The
	// limit doubles each time, for slow networks.
	minPinTimeout = 500 * time.Millisecond
	maxPinTimeout = 20 * time.Second
	// For the first pinPatience of a search, wrong connections stay open, so that a least-connections
	// balancer moves on.
	pinPatience = 3 * time.Second
)

// pinSearch paces the connections that a slot makes through a load balancer to reach its member.
type pinSearch struct {
	held    []*subConn // the wrong connections that stay open
	began   time.Time
	overdue bool
	dialed  time.Time // zero while no search is in progress
	delay   time.Duration
	timeout time.Duration
	delays  backoff.BackOff
}

func (p *pinSearch) stop() {
	p.release()
	*p = pinSearch{}
}

func (p *pinSearch) release() {
	for _, wrong := range p.held {
		wrong.shutdown()
	}
	p.held = nil
}

// discard takes the connection that is being replaced.
func (p *pinSearch) discard(replaced *subConn, wrongMember bool) {
	replaced.user.Store(nil)
	if wrongMember && !p.overdue {
		p.held = append(p.held, replaced)
	} else {
		replaced.shutdown()
	}
}

// advance reports whether the connection is to be replaced now.
func (p *pinSearch) advance(now time.Time, wrongMember bool, wake *schedule.Schedule) bool {
	if p.dialed.IsZero() {
		p.began, p.dialed, p.timeout = now, now, minPinTimeout
		p.delays = backoff.NewExponentialBackOff(backoff.WithInitialInterval(firstRedialDelay), backoff.WithMultiplier(redialGrowth),
			backoff.WithMaxInterval(maxRedialDelay), backoff.WithMaxElapsedTime(0))
	}
	if p.overdue = !wake.WakeIfPending(p.began.Add(pinPatience)); p.overdue {
		p.release()
	}
	if wake.WakeIfPending(p.dialed.Add(p.delay)) {
		return false
	}
	if !wrongMember {
		if wake.WakeIfPending(p.dialed.Add(p.timeout)) {
			return false
		}
		p.timeout = min(2*p.timeout, maxPinTimeout)
	}
	p.dialed, p.delay = now, p.delays.NextBackOff()
	return true
}

// pin replaces the pinned connections that have not reached their member. They carry no calls. The
// search for a failing member is left to the shared prober.
func (e *endpointSet) pin(now time.Time, snapshot *prober.Snapshot, wake *schedule.Schedule) {
	for _, s := range e.slotsAndSpares() {
		if s.endpoint.Member == 0 || s.isVerified(e.adoption.offered) || isFailing(s.health(snapshot)) {
			s.search.stop()
		} else if _, answered := s.identity.result(); s.search.advance(now, answered, wake) {
			s.search.discard(s.sub, answered)
			e.connect(s)
		}
	}
}
