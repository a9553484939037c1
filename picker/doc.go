// Package picker is a gRPC load-balancing policy that avoids etcd members without a quorum. Applications
// need only package client, which installs it: the policy's [Name] in the service config, [Dialer], and
// the interceptors [Unary] and [Stream].
//
// It routes each call by what the request is and by what a [prober.Prober] knows about the members.
// Writes go to the leader. A failing member gets no new calls, its reads are repeated elsewhere, and its
// watch and keepalive streams move. No connection or stream is closed before its replacement works.
//
// # Structure
//
// This package keeps one verified connection per member:
//
//	balancer.go      gRPC's interface, and the policy's goroutine
//	endpoints.go     which connections there are, from the endpoints and discovery
//	slot.go          one of them; subconn.go connects it, and identify.go asks who answers
//	pin.go           how it reaches its member through a load balancer
//	adoption.go      whether the discovered members belong to this client's cluster
//	liveness.go      when it is pinged and replaced
//	demand.go        how often the prober is to check the members
//	check.go         how it is checked before a write
//	closingwrites.go what is sent on it when the client is closed
//	reachability.go  what Health says while it cannot be made
//	report.go        how Health and the metrics stay current; directory.go finds the report of a channel
//	only.go          what they say about an only endpoint
//	assumptions.go   the warning about a clientv3 that has changed
//	locks.go         which of our interceptors answers the lock RPCs
//	binding.go       what dial options pass to the policy; login.go adds the client's login
//
// The internal packages do the rest:
//
//	rpc       says what a request is
//	inflight  records the calls on each connection
//	route     places and ends calls
//	send      makes their attempts; download does that for streams that cannot move
//	watch     moves watch streams, with resume as its pure core
//	lease     moves keepalive streams
//	election  moves Observe streams
//	lock      answers the lock and election RPCs, with recipe as its pure core; chain hides its calls from interceptors
//	token     finds the token of a call; tokenrefresh keeps those of the gateway's clients alive
//	schedule  says when a rule is due again
//	dial      opens and observes sockets
//	compat    holds the assumptions about clientv3
//
// # Goroutines
//
// The policy's goroutine owns the route.Loop. It shares the endpointSet with gRPC's resolver updates,
// under one lock. Callers run the interceptors and Pick, which reads immutable routes and locks only the
// records of one connection, and the queues of writes while some wait. The checks that writes wait for run in goroutines of the loop. Each watch or keepalive stream has one lock, which the loop takes to
// advise it, and its own goroutines for everything that blocks.
package picker
