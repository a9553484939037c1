// Package route places, tracks and ends the calls of one client.
//
// The rules are pure functions: request.go classifies calls, routes.go says where they go, eject.go
// when they are ended, slow.go what a slow leader keeps, and spread.go when watches return to a member,
// and use.go what the prober is told. lock.go has the exceptions for Lock and Campaign, and newest.go keeps
// time from going back. proxy.go, refusal.go and tokens.go serve the clients of a proxy.
// loop.go applies the rules, picker.go assigns each call, and inflight.go tracks it. The scripts in
// testdata show the rules with exact times; script_test.go describes them.
package route

// Name is the policy's name in a service config.
const Name = "quorumwise"
