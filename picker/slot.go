package picker

import (
	"time"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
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
	conn     *inflight.Conn
	endpoint prober.Endpoint
	origin   origin
	sub      *subConn
	state    balancer.State  // of sub, as last observed
	identity *identification // of the current connection; nil until it is needed
	search   pinSearch
	liveness liveness // of the current connection
	spare    *slot    // is being connected to replace an unresponsive one; may be nil
	reach    reachability

	usableSince time.Time // as a spare
}

// observe records the state of the connection. Each connection has its own picker.
func (s *slot) observe(state balancer.State) {
	if state.Picker != s.state.Picker {
		if s.identity != nil {
			s.identity.cancel()
		}
		s.identity = nil
		s.liveness.reset()
	}
	s.state = state
}

func (s *slot) dropSpare() {
	if s.spare != nil {
		s.spare.close()
		s.spare = nil
	}
}

func (s *slot) close() {
	s.observe(stillConnecting)
	s.search.stop()
	s.dropSpare()
	s.sub.shutdown()
}

func (s *slot) isReady() bool { return s.state.ConnectivityState == connectivity.Ready }

func (s *slot) isUsable(cluster membership.ID) bool { return s.isReady() && s.isVerified(cluster) }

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
