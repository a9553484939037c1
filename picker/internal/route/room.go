package route

import (
	"math"
	"math/rand/v2"
	"slices"

	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// etcd or a proxy can limit the HTTP/2 streams of a connection, and every unary call and ping needs one too. On a connection
// that lasting streams have filled, all writes would hang. So those streams stop at [inflight.StreamCap].

// isLasting reports whether a call is a stream that can stay open for ever. A download ends by itself, like a unary call.
func isLasting(c *inflight.Call) bool { return c.Stream != nil && c.Kind != rpc.Download }

func (c candidate) hasRoom() bool { return c.conn.Streams.HasRoom() }

func (r *routes) anyHasRoom() bool { return slices.ContainsFunc(r.calls, candidate.hasRoom) }

// avoidFull replaces the usual choice for a lasting stream if that connection has no room. If none has, the stream waits until
// another one ends, see [inflight.Policy.NoteRoom].
//
// A member that has refused the stream, or that it wants to leave, comes last. Even another refusal is better than a wait
// that may never end.
func (r *routes) avoidFull(c *inflight.Call, usual *candidate) (*candidate, error) {
	if !isLasting(c) || usual.hasRoom() {
		return usual, nil
	}
	var choices []*candidate
	for i := range r.calls {
		if r.calls[i].hasRoom() {
			choices = append(choices, &r.calls[i])
		}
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
