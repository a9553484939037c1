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
//	reachability.go  what Health says while it cannot be made
//	report.go        how Health and the metrics stay current; directory.go finds the report of a channel
//	only.go          what they say about an only endpoint
//	assumptions.go   the warning about a clientv3 that has changed
//	binding.go       what dial options pass to the policy; login.go adds the client's login
//
// The internal packages do the rest:
//
//	route     places, tracks and ends calls
//	watch     moves watch streams, with resume as its pure core
//	lease     moves keepalive streams
//	election  moves Observe streams
//	dial      opens and observes sockets
//	compat    holds the assumptions about clientv3
//
// # Goroutines
//
// The policy's goroutine owns the route.Loop. It shares the endpointSet with gRPC's resolver updates,
// under one lock. Callers run the interceptors and Pick, which reads immutable routes and locks only the
// list of calls of one connection. Each watch or keepalive stream has one lock, which the loop takes to
// advise it, and its own goroutines for everything that blocks.
package picker
