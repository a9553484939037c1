// Package prober finds out which members of an etcd cluster are usable, by comparing them.
//
// It evaluates all members at the same moment, which is called a round. A member passes a round by answering a quorum
// check (a linearizable read on the prober's own connection) or through a good heartbeat of its shim. A round that no
// member passes counts against nobody, so an election, a general overload or a pause of this process ejects no member.
// [Open] returns a handle on a prober, and a [Snapshot] holds its findings.
//
// # Structure
//
// All decisions are made by a state machine without clock, goroutine, lock or I/O. It takes the events of event.go and
// returns the RPCs to start, what to log, a snapshot and its next wake-up time. Its rules are in these files:
//
//	round.go     when rounds start, and what their results mean
//	plan.go      which members get a quorum check in a round
//	use.go       which are spared, because little depends on them
//	interest.go  how a reader of the states counts as use
//	lag.go       when rounds wait for a process that is short of CPU
//	rtt.go       the deadlines of checks, and which answers are RTT samples
//	evidence.go  what heartbeats and earlier checks say about a member
//	health.go    suspicion, ejection and readmission
//	leader.go    who leads
//	claim.go     when two members contradict each other
//	conflict.go  whom to follow then
//	roster.go    which members are excluded
//	lookup.go    when Status, MemberList and pings are needed
//	snapshot.go  what users see, with the reasons
//	warning.go   why protection is incomplete
//
// prober.go runs the machine. rpc.go, shim.go and memberconn.go do the I/O, and handle.go shares probers.
//
// # Changing a rule
//
// A rule is a named function with its reason, a script testdata/NAME.txt, and a row in docs/design.md. script_test.go
// describes the scripts. After a change, run
//
//	go test ./prober -run TestRules -rewrite
//
// and review the diff of testdata: it shows every RPC and transition that has changed.
package prober
