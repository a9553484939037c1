// Package conns is for the picker, and keeps one verified connection to each member for one client.
//
// An address does not tell which member answers there. A load balancer leads to several, and an IP address can pass to a
// member of another cluster. So a connection to a discovered address carries calls only after the member on it has been
// identified. These are the *data connections*, which carry the application's calls. The prober has others for its checks.
//
// A [Set] holds one slot per endpoint, and each slot has one gRPC subchannel. The gateway can have several sets, to outgrow a
// limit of streams.
//
//	set.go            which slots there are, given the client's endpoints and the result of discovery
//	password.go       keeping a password in an endpoint out of all messages
//	adoption.go       whether the discovered members belong to the cluster that the client is connected to
//	slot.go           one slot, and when its connection is verified
//	subconn.go        the subchannel of a slot
//	identify.go       the call that asks which member answers on a connection
//	guard.go          keeping calls off a new connection until then
//	credentials.go    the hook that shows each call to the guard and to package heldtoken
//	pin.go            reconnecting through a load balancer until the right member answers
//	stray.go          finding a connection that has stayed at an address which its endpoint has left
//	liveness.go       pinging a silent connection, and replacing a dead one
//	topology.go       what the set tells the other packages
//	direct.go         how the policy makes a call of its own on one connection
//	check.go          such a call: the quorum check before a write
//	closingwrites.go  such calls: the deletions of lock keys when the client is closed
//	extendtoken.go    such calls: the reads that keep the library's token alive while it renews leases
//
// The package does not decide where calls go. Package route does that, from [Set.Topology].
package conns
