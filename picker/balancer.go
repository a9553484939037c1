package picker

import (
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/balancer/endpointsharding"
	"google.golang.org/grpc/balancer/pickfirst"
	"google.golang.org/grpc/resolver"

	"github.com/quorumwise/quorumwise/picker/internal/route"
)

// Name is the policy's name in a service config.
const Name = route.Name

func init() { balancer.Register(builder{}) }

type builder struct{}

// Name implements balancer.Builder.
func (builder) Name() string { return Name }

// Build implements balancer.Builder.
func (builder) Build(cc balancer.ClientConn, opts balancer.BuildOptions) balancer.Balancer {
	p := &policy{ClientConn: cc, wake: make(chan struct{}, 1), done: make(chan struct{})}
	p.child = endpointsharding.NewBalancer(addressRestorer{p}, opts, balancer.Get(pickfirst.Name).Build, endpointsharding.Options{})
	p.endpoints = newEndpointSet(opts, p.connect, p.changed)
	p.running.Go(p.run)
	return p
}

// policy is the gRPC balancer. Its child keeps one connection per endpoint, and its loop combines
// the state of those connections with the prober's snapshots.
type policy struct {
	balancer.ClientConn
	endpoints *endpointSet

	// childMu serializes the calls into child, as gRPC's balancer API requires. The child calls
	// back only UpdateState, which takes no lock.
	childMu    sync.Mutex
	child      balancer.Balancer
	childState atomic.Pointer[balancer.State]

	wake    chan struct{} // asks the loop for another step
	done    chan struct{} // closed by Close
	running sync.WaitGroup
}

// UpdateClientConnState implements balancer.Balancer.
func (p *policy) UpdateClientConnState(s balancer.ClientConnState) error {
	return p.endpoints.update(s)
}

// connect has the child keep a connection to each endpoint. Any goroutine may call it until
// endpointSet.close returns.
func (p *policy) connect(s resolver.State) error {
	p.childMu.Lock()
	defer p.childMu.Unlock()
	return p.child.UpdateClientConnState(balancer.ClientConnState{ResolverState: s})
}

// ResolverError implements balancer.Balancer.
func (p *policy) ResolverError(err error) {
	p.childMu.Lock()
	defer p.childMu.Unlock()
	p.child.ResolverError(err)
}

// ExitIdle implements balancer.Balancer.
func (p *policy) ExitIdle() {
	p.childMu.Lock()
	defer p.childMu.Unlock()
	p.child.ExitIdle()
}

// UpdateSubConnState implements balancer.Balancer. The child uses state listeners instead.
func (p *policy) UpdateSubConnState(balancer.SubConn, balancer.SubConnState) {}

// UpdateState implements balancer.ClientConn for the child.
func (p *policy) UpdateState(s balancer.State) {
	p.childState.Store(&s)
	p.changed()
}

// Close implements balancer.Balancer.
func (p *policy) Close() {
	close(p.done)
	p.running.Wait()
	p.endpoints.close()
	p.child.Close()
}

func (p *policy) changed() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// run takes a step whenever a connection, the endpoints or the snapshot change, or a rule is due.
func (p *policy) run() {
	loop := route.NewLoop(p.ClientConn.UpdateState)
	defer loop.Close()
	timer := time.NewTimer(route.IdleRefresh)
	defer timer.Stop()
	var t view
	for {
		select {
		case <-p.done:
			return
		case <-p.wake:
		case <-t.outdated:
		case <-t.discovered:
		case <-timer.C:
		}
		if state := p.childState.Load(); state != nil {
			t = p.endpoints.current(time.Now(), *state)
			timer.Reset(min(time.Until(loop.Step(time.Now(), t.Topology)), time.Until(t.expires)))
		}
	}
}
