package gateway

import (
	"net"
	"sync"
	"sync/atomic"

	"github.com/quorumwise/quorumwise/client/gateway/internal/forward"
	"github.com/quorumwise/quorumwise/client/gateway/internal/mux"
)

// generations serves the connections that carry only gRPC. A gRPC server that has sent its clients a GOAWAY accepts no
// others, so each outage (outage.go) retires one server, and its end begins the next.
//
// The methods begin, retire and drain must not be called concurrently.
type generations struct {
	calls   *forward.Server
	address net.Addr
	serving sync.WaitGroup

	current     atomic.Pointer[generation] // It is nil while clients are refused.
	connections atomic.Int64               // It counts those of all generations.
}

// generation is the way to one gRPC server.
type generation struct {
	handoff     *mux.Handoff
	connections atomic.Int64
}

// begin accepts clients from now on.
func (g *generations) begin() {
	next := &generation{handoff: mux.NewHandoff(g.address)}
	g.serving.Go(func() { g.calls.Serve(next.handoff) })
	g.current.Store(next)
}

// retire tells the present clients to leave, and refuses new ones.
func (g *generations) retire() {
	if last := g.current.Swap(nil); last != nil {
		last.handoff.Close()
	}
}

// drain is like retire, and waits until the clients of all generations have left.
func (g *generations) drain() {
	g.retire()
	g.serving.Wait()
}

func (g *generations) isRefusing() bool { return g.current.Load() == nil }

// serve takes a connection from [mux.Sniff], and returns when it has ended.
func (g *generations) serve(client net.Conn) {
	current := g.current.Load()
	if current == nil {
		mux.Refuse(client)
		return
	}
	// In this order, retiredConnections does not count a connection that is just arriving or leaving.
	current.connections.Add(1)
	defer current.connections.Add(-1)
	g.connections.Add(1)
	defer g.connections.Add(-1)
	current.handoff.Serve(forward.Count(client))
}

// retiredConnections returns how many connections are still open after their GOAWAY.
func (g *generations) retiredConnections() int {
	retired := g.connections.Load()
	if current := g.current.Load(); current != nil {
		retired -= current.connections.Load()
	}
	return int(max(retired, 0))
}
