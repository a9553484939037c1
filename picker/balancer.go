package picker

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/balancer/endpointsharding"
	"google.golang.org/grpc/balancer/pickfirst"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/resolver"
)

// Name is the policy's name in a service config.
const Name = "quorumwise"

func init() { balancer.Register(builder{}) }

type builder struct{}

// Name implements balancer.Builder.
func (builder) Name() string { return Name }

// Build implements balancer.Builder.
func (builder) Build(cc balancer.ClientConn, opts balancer.BuildOptions) balancer.Balancer {
	p := &policy{ClientConn: cc, wake: make(chan struct{}, 1), done: make(chan struct{})}
	p.child = endpointsharding.NewBalancer(p, opts, balancer.Get(pickfirst.Name).Build, endpointsharding.Options{})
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

// closeTimeout is how long a member may take to read the end of its connection. gRPC gives it 5 s.
const closeTimeout = 500 * time.Millisecond

var (
	errClosed     = errors.New("quorumwise: the client was closed")
	errNoEndpoint = errors.New("quorumwise: the member is no endpoint of this client any more")
)

// forget disconnects a member that is no longer an endpoint, once another one is connected.
func (p *policy) forget(m *member) {
	for another := false; !another; {
		select {
		case <-time.After(leaveWithin):
			another = p.childState.Load().ConnectivityState == connectivity.Ready
		case <-p.done:
			another = true
		}
	}
	m.disconnect(errNoEndpoint)
}

// run takes a step whenever a connection, the endpoints or the snapshot change.
func (p *policy) run() {
	timer := time.NewTimer(calm)
	defer timer.Stop()
	var t topology
	for {
		select {
		case <-p.done:
			time.AfterFunc(closeTimeout, func() {
				for _, m := range t.members {
					m.disconnect(errClosed)
				}
			})
			return
		case <-p.wake:
		case <-t.outdated:
		case <-timer.C:
		}
		state := p.childState.Load()
		if state == nil {
			continue
		}
		previous := t.members
		t = p.endpoints.current()
		for _, m := range previous {
			if !slices.Contains(t.members, m) {
				p.running.Go(func() { p.forget(m) })
			}
		}
		now := time.Now()
		all := candidates(now, t, endpointsharding.ChildStatesFromPicker(state.Picker))
		v := newView(now, t.snapshot, all, state.Picker)
		if t.nearest {
			v.near = nearest(v.calls)
		}
		p.ClientConn.UpdateState(balancer.State{ConnectivityState: state.ConnectivityState, Picker: v})
		timer.Reset(min(v.lasts, act(now, t.snapshot.Leader, all)))
	}
}
