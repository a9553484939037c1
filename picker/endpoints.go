package picker

import (
	"slices"
	"sync"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/resolver"

	"github.com/quorumwise/quorumwise/prober"
)

// memberKey is the address attribute that holds the *member which a connection is for.
type memberKey struct{}

// endpointSet decides which members a policy has, and has them probed.
type endpointSet struct {
	opts    balancer.BuildOptions
	connect func(resolver.State) error // tells gRPC which connections to keep
	changed func()                     // tells the policy to call current again

	mu      sync.Mutex // guards the fields below, which only update writes
	members []*member
	nearest bool
	probes  *prober.Handle // nil with fewer than two members
}

// topology is the state of an endpointSet at one moment.
type topology struct {
	members  []*member
	nearest  bool
	snapshot *prober.Snapshot
	outdated <-chan struct{} // closed when there is a newer snapshot; may be nil
}

func newEndpointSet(opts balancer.BuildOptions, connect func(resolver.State) error, changed func()) *endpointSet {
	if opts.Dialer == nil {
		opts.Dialer = Dial
	}
	return &endpointSet{opts: opts, connect: connect, changed: changed}
}

// update applies the resolver's endpoints. gRPC serializes the calls of update and close.
func (e *endpointSet) update(s balancer.ClientConnState) error {
	config, _ := s.BalancerConfig.(*Config)
	if config == nil {
		config = &Config{}
	}
	var members []*member
	var probed []prober.Endpoint
	state := resolver.State{Attributes: s.ResolverState.Attributes}
	for _, endpoint := range s.ResolverState.Endpoints {
		endpoint.Addresses = slices.Clone(endpoint.Addresses)
		for i, a := range endpoint.Addresses {
			m := memberAt(members, a.Addr)
			if m == nil {
				if m = memberAt(e.members, a.Addr); m == nil {
					m = &member{address: a.Addr}
				}
				members = append(members, m)
				probed = append(probed, prober.Endpoint{Address: a.Addr, ServerName: a.ServerName, Shim: config.Shims[a.Addr]})
			}
			endpoint.Addresses[i].Attributes = a.Attributes.WithValue(memberKey{}, m)
		}
		state.Endpoints = append(state.Endpoints, endpoint)
	}
	probes := e.probe(probed, config)
	e.mu.Lock()
	e.members, e.nearest, e.probes = members, config.Nearest, probes
	e.mu.Unlock()
	e.changed()
	return e.connect(state)
}

func memberAt(members []*member, address string) *member {
	for _, m := range members {
		if m.address == address {
			return m
		}
	}
	return nil
}

// probe opens, changes or closes the prober, and returns the handle to use from now on.
func (e *endpointSet) probe(endpoints []prober.Endpoint, config *Config) *prober.Handle {
	switch {
	case len(endpoints) < 2:
		e.close()
		return nil
	case e.probes == nil:
		return prober.Open(prober.Config{Endpoints: endpoints, Credentials: e.opts.DialCreds, Dial: e.opts.Dialer, Identity: config.Identity})
	}
	e.probes.SetEndpoints(endpoints)
	return e.probes
}

func (e *endpointSet) close() {
	if e.probes != nil {
		e.probes.Close()
	}
}

// current returns the members and their health. Only the policy's loop calls it.
func (e *endpointSet) current() topology {
	e.mu.Lock()
	t, probes := topology{members: e.members, nearest: e.nearest}, e.probes
	e.mu.Unlock()
	if probes == nil {
		t.snapshot = unprobed(t.members)
	} else {
		t.snapshot, t.outdated = probes.Snapshot()
	}
	return t
}

// health returns what the snapshot says about m.
func (t topology) health(m *member) prober.Member {
	for _, health := range t.snapshot.Members {
		if health.Endpoint == m.address {
			return health
		}
	}
	return prober.Member{Endpoint: m.address, State: prober.Unknown}
}

// unprobed is the snapshot of a policy without a prober.
func unprobed(members []*member) *prober.Snapshot {
	s := &prober.Snapshot{}
	for _, m := range members {
		s.Members = append(s.Members, prober.Member{Endpoint: m.address, State: prober.Unknown, Reason: "a single endpoint is not probed: there is none to compare it with"})
	}
	return s
}
