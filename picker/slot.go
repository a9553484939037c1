package picker

import (
	"fmt"
	"time"

	"github.com/cenkalti/backoff/v4"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/resolver"

	"github.com/quorumwise/quorumwise/membership"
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

// origin says why a policy keeps a connection.
type origin int

const (
	originGiven      origin = iota // an endpoint of the client, used as it is
	originFallback                 // an endpoint of the client that several members share
	originDiscovered               // the way to one discovered member
)

// slot is one data connection of a policy, and what is known about who answers on it.
type slot struct {
	conn     *route.Conn
	endpoint prober.Endpoint
	origin   origin
	state    balancer.State  // as pickfirst reported it
	identity *identification // of the current connection; nil until it is needed
	search   pinSearch
	ejected  bool // the last member of our cluster that it reached was failing
}

// address returns what the child balancer is given. It merges equal addresses, so a pinned
// connection gets a suffix, which [addressRestorer] removes. A new suffix makes a new connection.
func (s *slot) address(generation int64) resolver.Address {
	a := resolver.Address{Addr: s.endpoint.Address, ServerName: s.endpoint.ServerName}
	if s.endpoint.Member != 0 {
		a.Addr = fmt.Sprintf("%s#%v#%d", a.Addr, s.endpoint.Member, generation)
	}
	return a
}

// observe records the state of the connection. Each connection has its own picker.
func (s *slot) observe(state balancer.State) {
	if s.identity != nil && state.Picker != s.state.Picker {
		s.identity.cancel()
		s.identity = nil
	}
	s.state = state
}

func (s *slot) isReady() bool { return s.state.ConnectivityState == connectivity.Ready }

// isVerified reports whether the connection may carry calls for a cluster. A connection belongs to
// the member that it reports, not to its address, which may have passed to another cluster.
func (s *slot) isVerified(cluster membership.ID) bool {
	who, known := s.identity.result()
	switch {
	case s.origin == originGiven:
		return true
	case !known:
		return false
	case s.origin == originFallback && who.Cluster == 0:
		return true // The official client would use it too.
	}
	return who.Cluster == cluster && (s.endpoint.Member == 0 || s.endpoint.Member == who.Member)
}

// pinSearch paces the connections that a slot makes through a load balancer to reach its member.
type pinSearch struct {
	generation int64
	held       []int64 // the earlier generations that stay connected
	began      time.Time
	overdue    bool
	dialed     time.Time // zero while no search is in progress
	delay      time.Duration
	timeout    time.Duration
	delays     backoff.BackOff
}

func (p *pinSearch) stop() { *p = pinSearch{generation: p.generation} }

// advance reports whether the connection is to be replaced now, and then starts the next generation.
func (p *pinSearch) advance(now time.Time, wrongMember bool, wake *route.Schedule) bool {
	if p.dialed.IsZero() {
		p.began, p.dialed, p.timeout = now, now, minPinTimeout
		p.delays = backoff.NewExponentialBackOff(backoff.WithInitialInterval(firstRedialDelay), backoff.WithMultiplier(redialGrowth),
			backoff.WithMaxInterval(maxRedialDelay), backoff.WithMaxElapsedTime(0))
	}
	if p.overdue = !wake.WaitUntil(p.began.Add(pinPatience)); p.overdue {
		p.held = nil
	}
	if wake.WaitUntil(p.dialed.Add(p.delay)) {
		return false
	}
	if !wrongMember {
		if wake.WaitUntil(p.dialed.Add(p.timeout)) {
			return false
		}
		p.timeout = min(2*p.timeout, maxPinTimeout)
	} else if !p.overdue {
		p.held = append(p.held, p.generation)
	}
	p.generation++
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

// addressRestorer removes the suffix that [slot.address] adds.
type addressRestorer struct{ balancer.ClientConn }

// NewSubConn implements balancer.ClientConn. pickfirst passes one address at a time.
func (r addressRestorer) NewSubConn(addresses []resolver.Address, opts balancer.NewSubConnOptions) (balancer.SubConn, error) {
	a := addresses[0]
	if m, ok := a.Attributes.Value(connKey{}).(*route.Conn); ok {
		a.Addr = m.Address
	}
	//lint:ignore SA1019 Only SubConns with several addresses are deprecated.
	return r.ClientConn.NewSubConn([]resolver.Address{a}, opts)
}
