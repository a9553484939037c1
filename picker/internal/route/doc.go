// Package route is for the picker, and decides where the calls of one client go and when they are ended. Package rpc
// says what they are, and package inflight records them.
//
// The rules are pure functions. Each file uses only those in the rows below it:
//
//	loop.go        applies the rules; topology.go is its input
//	pool.go        when the gateway opens further groups of connections; poolpicker.go has which group a call gets
//	group.go       applies the rules to one connection for each member; record.go is its memory of a connection
//	picker.go      assigns each call; shared.go has what outlasts a picker, and query.go lets a call ask the policy
//	gate.go        where and when a write goes; checker.go makes the checks that it waits for, and order.go keeps the order
//	reads.go       where a linearizable read of one key goes; streams.go has where a watch or keepalive stream goes
//	leases.go      when a call about a lease avoids the leader
//	eject.go       when calls are ended; slow.go has what a slow leader keeps, and spread.go when watches return
//	writes.go      when an unanswered write is given up
//	busy.go        which reads a member keeps although its checks are late
//	newest.go      which reads follow the newest revision; refusal.go has where a call goes whose token was refused
//	room.go        where a stream goes, or that it waits, if a connection has reached its limit of streams
//	routes.go      which members get which calls
//	candidate.go   how members are ranked
//
// leadership.go remembers when the leader has changed, metrics.go counts the failovers, and log.go has the debug lines.
// intervals.go stands apart: it
// says how often the prober has to check each member, and so how soon a failure is detected.
//
// The scripts in testdata show the rules with exact times; script_test.go describes them.
package route

// Name is the policy's name in a service config.
const Name = "quorumwise"
