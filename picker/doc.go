// Package picker is a gRPC load-balancing policy that makes a member without quorum look crashed.
//
// It routes each call by what the request is and by what a [prober.Prober] knows about the members.
// Writes go to the leader. A failing member gets no new calls, and a call in flight there is ended
// if that helps: reads are repeated elsewhere, and clientv3 reopens watches and keepalive streams.
//
// A client takes part through the policy's [Name] in its service config, [Dialer], and the
// interceptors [Unary] and [Stream].
//
// The rules are pure functions: request.go classifies calls, routes.go says where they go, eject.go
// when they are ended, and spread.go when watches return to a member. loop.go applies the rules,
// picker.go assigns each call, inflight.go tracks it, and balancer.go connects all this to gRPC.
package picker
