package route

import (
	"math"
	"math/rand/v2"
	"slices"

	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// chooseForStream places a keepalive stream at the leader if it can, see [routes.leaderForRenewals]. Otherwise it takes the
// member with the fewest streams, and breaks ties at random.
func (r *routes) chooseForStream(among []candidate, kind rpc.Kind, s *inflight.StreamInfo) (*candidate, error) {
	works := r.snapshot.Lost.IsZero() && slices.ContainsFunc(among, candidate.hasQuorum)
	if s.Elsewhere && !works {
		return nil, balancer.ErrNoSubConnAvailable
	}
	leader := r.leaderForRenewals(s.OverloadsFollower)
	if kind == rpc.Keepalive && leader != nil && !s.Elsewhere {
		return leader, nil
	}
	load := func(c *candidate) int32 {
		streams := c.conn.Count(rpc.Watch, rpc.Keepalive)
		if leader != nil && c.is(*leader) {
			streams = c.conn.Count(rpc.Watch) // Otherwise its keepalive streams would leave all watches to the followers.
		}
		switch {
		case c.conn != s.Replaces:
			return streams
		case s.Elsewhere:
			return math.MaxInt32
		default:
			return streams - 1
		}
	}
	choices := make([]*candidate, len(among))
	for i := range among {
		choices[i] = &among[i]
	}
	return leastLoaded(choices, rand.Uint32(), load), nil
}

// leaderForRenewals returns the leader if new keepalive streams belong there, or nil. The leader renews a lease from memory. A
// follower sends it an HTTP request for each renewal, and waits for the response before it reads the next. With members 2 ms
// apart, that limits a stream to 500 renewals a second.
//
// The leader's connection needs room: etcd or a proxy can limit the streams of a connection, and the writes need some of them.
// So once it is half used, it takes only a stream that overloads its follower, where the leases would expire.
func (r *routes) leaderForRenewals(overloadsFollower bool) *candidate {
	if !r.leaderWorks() {
		return nil
	}
	leader := &r.calls[r.leader]
	streams := &leader.conn.Streams
	if !streams.IsHalfUsed() || overloadsFollower && streams.CanRelieveFollower() {
		return leader
	}
	return nil
}

// leaderWorks reports whether the leader passes its checks. A partitioned one still answers renewals, without any effect.
func (r *routes) leaderWorks() bool {
	return r.leader >= 0 && r.snapshot.Lost.IsZero() && r.calls[r.leader].hasQuorum()
}

// renewalLeader is [inflight.Policy.RenewalLeader].
func (r *routes) renewalLeader(conn *inflight.Conn, overloadsFollower bool) (term uint64, isAtConn bool) {
	isAtConn = r.leaderWorks() && slices.ContainsFunc(r.leaders, func(c candidate) bool { return c.conn == conn })
	if !isAtConn && r.leaderForRenewals(overloadsFollower) == nil {
		return 0, false
	}
	return r.snapshot.Leader.Term, isAtConn
}
