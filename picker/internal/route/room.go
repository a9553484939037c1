package route

import (
	"math"
	"math/rand/v2"
	"slices"

	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/prober"
)

// etcd or a proxy can limit the HTTP/2 streams of a connection, and every unary call and ping needs one too. On a connection
// that lasting streams have filled, all writes would hang. So those streams stop at [inflight.StreamCap].

func (c candidate) hasRoom() bool { return c.conn.Streams.HasRoom() }

func (r *routes) anyHasRoom() bool { return slices.ContainsFunc(r.calls, candidate.hasRoom) }

// avoidFull replaces the usual choice for a lasting stream if that connection has no room. If none has, the stream waits until
// another one ends, see [inflight.Policy.NoteRoom].
//
// A member that has refused the stream, or that it wants to leave, comes last. Another refusal has the client log in or ends
// the stream, which is better than a wait that can outlast its leases, and may never end.
func (r *routes) avoidFull(c *inflight.Call, usual *candidate) (*candidate, error) {
	if !c.IsLasting() || usual.hasRoom() {
		return usual, nil
	}
	choices := withRoom(r.calls)
	if len(choices) == 0 && c.Kind == rpc.Keepalive && !r.isHeldDownAt(c.Stream.Replaces) {
		// A hold-down can last a minute, which leases cannot wait. A stream that is at such a member already stays there.
		choices = withRoom(filter(r.failing, candidate.isHeldDown))
	}
	if len(choices) == 0 {
		return nil, balancer.ErrNoSubConnAvailable
	}
	load := func(m *candidate) int32 {
		if slices.Contains(c.Refusers, m.conn) || c.Stream.Elsewhere && m.conn == c.Stream.Replaces {
			return math.MaxInt32
		}
		held, _ := m.conn.Streams.Usage()
		return int32(held)
	}
	return leastLoaded(choices, rand.Uint32(), load), nil
}

func withRoom(among []candidate) (found []*candidate) {
	for i := range among {
		if among[i].hasRoom() {
			found = append(found, &among[i])
		}
	}
	return found
}

// isHeldDownAt takes a connection, which may be nil.
func (r *routes) isHeldDownAt(conn *inflight.Conn) bool {
	return slices.ContainsFunc(r.failing, func(m candidate) bool { return m.conn == conn && m.isHeldDown() })
}

// isHeldDown reports whether an ejected member passes its checks again, and only waits for its readmission. The prober says
// something about the pings of every other ejected member.
func (c candidate) isHeldDown() bool {
	return c.health.State == prober.Unhealthy && !c.health.AnswersPings && !c.health.IgnoresPings
}
