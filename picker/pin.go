package picker

import (
	"fmt"
	"time"

	"github.com/cenkalti/backoff/v4"

	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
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
	// balancer moves on. After that the client warns.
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
func (p *pinSearch) advance(now time.Time, wrongMember bool, wake *route.Schedule) bool {
	if p.dialed.IsZero() {
		p.began, p.dialed, p.timeout = now, now, minPinTimeout
		p.delays = backoff.NewExponentialBackOff(backoff.WithInitialInterval(firstRedialDelay), backoff.WithMultiplier(redialGrowth),
			backoff.WithMaxInterval(maxRedialDelay), backoff.WithMaxElapsedTime(0))
	}
	if p.overdue = !wake.WaitUntil(p.began.Add(pinPatience)); p.overdue {
		p.release()
	}
	if wake.WaitUntil(p.dialed.Add(p.delay)) {
		return false
	}
	if !wrongMember {
		if wake.WaitUntil(p.dialed.Add(p.timeout)) {
			return false
		}
		p.timeout = min(2*p.timeout, maxPinTimeout)
	}
	p.dialed, p.delay = now, p.delays.NextBackOff()
	return true
}

// pinWarning is for a member that passes the checks of a shared prober, but that this client does not reach.
func (s *slot) pinWarning() prober.Warning {
	return prober.Warning{
		Cause:  discovery.CauseMembersUnreachable,
		Detail: fmt.Sprintf("the load balancer %s gives this client no connection to member %v", s.endpoint.Address, s.endpoint.Member),
		Remedy: "let it balance round robin or at random, or allow the members' advertised URLs (client.WithDiscovery)",
	}
}
