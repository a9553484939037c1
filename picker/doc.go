// Package picker is for authors of proxies and of other gRPC channels to etcd, and provides a load-balancing policy
// that avoids members without a quorum. Most programs need only package [github.com/quorumwise/quorumwise/client],
// which installs it.
//
// The policy chooses a member for each call by the kind of request and by the members' health, which package [prober]
// determines. Writes and lease renewals go to the leader if it is known and reachable. When a member fails, new calls go
// to other members, its reads are retried there, and its watch and lease keepalive streams move.
//
// # Usage
//
// Importing the package registers the policy with gRPC. To use it on a channel:
//
//  1. Fill in a [Config]. Call [Config.Bind] for a channel of clientv3, or [Config.BindProxy] for one that forwards
//     the calls of other clients, and use the dial options that it returns.
//  2. After those options, add the interceptors [Unary] and [Stream].
//  3. Pass grpc.WithDefaultServiceConfig the JSON {"loadBalancingConfig": [{NAME: CONFIG}]}, with [Name] and the Config.
//     With clientv3, also pass grpc.WithDisableServiceConfig, because its resolver would select round robin.
//
// [Dial] and [LastOptions] are optional additions. [Snapshot] returns the members' health as the channel sees it.
//
// This package is a building block without a promise of compatibility.
package picker

// # Structure
//
// The picker has two halves. The policy knows the members: it keeps the connections, and chooses one for each call.
// The interceptors know the calls: they classify each one, and repeat or move it when the policy says so. The two
// halves meet in package inflight, whose record of a call travels in the call's context.
//
// This package has only the interface to gRPC:
//
//	balancer.go     the policy as a balancer.Balancer, and its goroutine
//	state.go        joins the packages that know the connections and the members
//	config.go       the service config
//	binding.go      what dial options pass to the policy besides that
//	interceptor.go  which package handles which RPC
//	locks.go        which of our interceptors handles the lock RPCs
//	dial.go         the dialers
//	health.go       the snapshot and the metrics
//
// The rest is under internal. A package imports only packages that are listed after it.
//
// The policy:
//
//	monitor    runs discovery and the prober for the client
//	report     tells the application about the members, and warns
//	conns      keeps one verified connection to each member
//	heldtoken  has a member reject a token from before a restore, for which it would wait
//	login      gives the client's credentials to discovery and the prober, and shares concurrent logins
//
// The interceptors:
//
//	stream/watch     moves watch streams to another member
//	stream/resume    is the pure core of stream/watch: it knows from which revision each watch continues
//	stream/lease     keeps keepalive streams at the leader, and merges repeated renewals
//	stream/election  moves Observe streams
//	stream/download  repeats a stream that cannot move, such as Snapshot, until its first response
//	lock             runs the Lock, Unlock, Campaign and Resign RPCs as transactions and a watch
//	stream/follow    moves a stream that needs no history, for stream/election and lock
//	stream/reopen    decides how a stream continues after a broken connection or a rejected token
//	stream/handover  is what the streams that move have in common; read it first
//	recipe           is the pure core of lock
//	chain            hides the calls of lock from the application's interceptors
//	tokenrefresh     keeps the tokens of the gateway's clients from expiring
//	teststream       plays the policy and the members in the tests of streams
//	send             makes the attempts of one call, and decides which calls are retried
//
// Both:
//
//	route     places each call, and ends it or advises it to move; its rules are pure functions
//	events    describes what has happened to a call or stream, for the log and the counters of package incident
//	leaselog  finds the leases that a client has lost, for the same log
//	inflight  records the calls on each connection
//	rpc       says what kind of request a call is
//	token     finds the token of a call, and recognizes errors about it
//	compat    holds the assumptions about clientv3's internals
//	dial      opens and observes sockets
//	schedule  collects when a rule has to be applied again
//	stack     grows the stack of a new goroutine in one step
//	weakmap   holds state that gRPC never releases
//
// # Goroutines
//
// Each channel has one policy with one goroutine, which works in steps. A step combines the prober's snapshot with the
// state of the connections. It then publishes new routes, ends the calls that cannot finish, and advises streams to move.
// The rules that it applies are pure functions, which also return when their result expires.
//
// That goroutine owns the route.Loop, and shares the connections and the monitor with gRPC's resolver updates, under one
// lock. The checks that writes wait for, the pings and the identification of connections run in goroutines that the policy
// waits for when it is closed.
//
// The interceptors and Pick run in the caller's goroutine. An interceptor gives each call a context that the policy can
// cancel, and Pick links the call into the list of its connection. Pick reads immutable routes. It locks only the record of
// one connection, the queue of writes while some are waiting, and for a lasting stream the choice of its member.
//
// Each watch or keepalive stream has one lock, which the policy takes to advise it, and its own goroutines for
// everything that blocks.
//
// # The application's interceptors
//
// They can come before or after ours. One that follows ours can send a call several times, so package inflight tracks each
// send. One that precedes ours can time a write out, which clientv3 would then resend, so package send refuses that second
// attempt.
