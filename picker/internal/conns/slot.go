package conns

import (
	"net/netip"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/prober"
)

// origin says where the endpoint of a slot comes from, which decides how far its connection is trusted.
type origin int

const (
	// originGiven is an endpoint from the client's configuration. It is used without verification.
	originGiven origin = iota
	// originFallback is a configured endpoint behind which discovery has found several members, such as a load balancer.
	// It stays connected as a last resort, in case none of the discovered members can be reached.
	originFallback
	// originDiscovered is an endpoint that discovery has found for one member.
	originDiscovered
)

// slot keeps one data connection to one endpoint. It outlasts its subchannels, but what it knows about
// the peer applies only to the current connection.
type slot struct {
	endpoint prober.Endpoint
	origin   origin
	conn     *inflight.Conn // The record of the calls in flight. Package route knows the slot by this pointer.
	sub      *subConn
	state    balancer.State // The state of sub as of the policy's latest step.

	identity *identification // It finds out which member answers on the current connection. It is nil until that is needed.
	liveness liveness        // It finds out whether the current connection still responds.
	search   pinSearch       // It paces the reconnects through a load balancer.

	isHealthy   bool // The state of its endpoint in the latest snapshot.
	wasExcluded bool // The endpoint has long been outside the cluster while the current connection was open.
	isAstray    bool // See stray.go.

	refusedToken atomic.Pointer[string] // See [slot.hasRefused].

	// replacement is a second slot for the same endpoint, which takes over once it works. It is nil unless the current
	// connection is dead or astray.
	replacement *slot
	// usableSince is used only in such a replacement. It is when that was first seen connected and verified.
	usableSince time.Time
}

// setState records the state of the subchannel. Every connection has its own picker, so a different picker means that
// the previous connection is gone, and with it what was known about its peer.
func (s *slot) setState(state balancer.State) {
	if state.Picker != s.state.Picker {
		if s.identity != nil {
			s.identity.cancel()
		}
		s.identity, s.wasExcluded = nil, false
		s.liveness.reset()
	}
	s.state = state
}

func (s *slot) dropReplacement() {
	if s.replacement != nil {
		s.replacement.close()
		s.replacement = nil
	}
}

// close shuts the slot's subchannels down. Calls in flight continue until package route ends or moves them.
func (s *slot) close() {
	s.setState(connectingState)
	s.search.stop()
	s.dropReplacement()
	s.sub.shutdown()
}

func (s *slot) isReady() bool { return s.state.ConnectivityState == connectivity.Ready }

func (s *slot) isUsable(cluster membership.ID) bool { return s.isReady() && s.isVerified(cluster) }

func (s *slot) isWorking(cluster membership.ID) bool {
	return s.isUsable(cluster) && !s.liveness.unresponsive && !s.isAstray
}

// isVerified reports whether the connection may carry calls that are meant for the given cluster. That depends on the IDs
// that its peer has reported and not on the address, which may have passed to another cluster since it was discovered.
//
// A discovered endpoint must have reported that cluster and, if it is pinned, its member. A given endpoint needs no
// verification.
func (s *slot) isVerified(cluster membership.ID) bool {
	peer, attempted := s.identity.result()
	switch {
	case s.origin == originGiven:
		return true
	case !attempted:
		return false
	case s.origin == originFallback && peer.Cluster == 0:
		return true // The peer could not be identified, but the official client would use this endpoint too.
	}
	return peer.Cluster == cluster && (!s.isPinned() || s.endpoint.Member == peer.Member)
}

// isPinned reports whether the slot has to reach one particular member through a load balancer.
func (s *slot) isPinned() bool { return s.endpoint.Member != 0 }

// isAtOwnIP reports whether the slot is for one member at an IP address, which can so be a record of a shared name.
func (s *slot) isAtOwnIP() bool {
	_, err := netip.ParseAddrPort(s.endpoint.Address)
	return err == nil && s.origin == originDiscovered && !s.isPinned()
}
