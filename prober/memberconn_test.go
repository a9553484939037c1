package prober

import (
	"context"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/membership"
)

// leastConnections is a load balancer that sends each new connection to the member with the fewest open ones.
type leastConnections struct {
	cluster *fakemember.Cluster
	mu      sync.Mutex
	open    []int // By the index of the member.
}

func (b *leastConnections) dial(ctx context.Context, _ string) (net.Conn, error) {
	b.mu.Lock()
	i := slices.Index(b.open, slices.Min(b.open))
	b.open[i]++
	b.mu.Unlock()
	conn, err := b.cluster.Dial(ctx, b.cluster.Members[i].Address)
	if err != nil {
		return nil, err
	}
	return releasingConn{conn, sync.OnceFunc(func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.open[i]--
	})}, nil
}

// releasingConn calls release when it is closed.
type releasingConn struct {
	net.Conn
	release func()
}

func (c releasingConn) Close() error {
	c.release()
	return c.Conn.Close()
}

// The balancer picks the first member only once the others have five connections each, so those must stay open.
func TestBusiestMemberIsReachedThroughALeastConnectionsBalancer(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		var pinned []Endpoint
		for id := range membership.ID(3) {
			pinned = append(pinned, Endpoint{Address: "lb:2379", Member: id + 1})
		}
		balancer := &leastConnections{cluster: n.Cluster, open: []int{5, 0, 0}}
		h := Open(Config{Endpoints: pinned, Dial: balancer.dial, Identity: t.Name()})
		defer h.Close()
		time.Sleep(5 * time.Second)
		expectStates(t, h, Healthy, Healthy, Healthy)
	})
}
