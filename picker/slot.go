package picker

import (
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/prober"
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
	sub      *subConn
	state    balancer.State  // of sub, as last observed
	identity *identification // of the current connection; nil until it is needed
	search   pinSearch
	ejected  bool // the last member of our cluster that it reached was failing
}

// observe records the state of the connection. Each connection has its own picker.
func (s *slot) observe(state balancer.State) {
	if s.identity != nil && state.Picker != s.state.Picker {
		s.identity.cancel()
		s.identity = nil
	}
	s.state = state
}

func (s *slot) close() {
	s.observe(stillConnecting)
	s.search.stop()
	s.sub.shutdown()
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
