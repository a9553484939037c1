// Package prober finds out which members of an etcd cluster are usable, by comparing them.
//
// It evaluates all members at the same moment, which is called a round. A member passes a round by answering a quorum
// check (a linearizable read on the prober's own connection) or through a good heartbeat of its shim. A round that no
// member passes counts against nobody, so an election, a general overload or a pause of this process ejects no member.
// [Open] returns a handle on a prober, and a [Snapshot] holds its findings.
//
// # States
//
// A member begins as unknown. A miss counts only in a round that another member passes.
//
//	from              to         when
//	unknown, suspect  healthy    it passes a round
//	unknown, healthy  suspect    it misses a round
//	suspect           unhealthy  it has missed four rounds in a row, with the default stall tolerance
//	unhealthy         healthy    it passes a round, after any hold-down
//	all but excluded  unknown    no member has had a quorum for 5 s
//	any               excluded   it is a learner, drains, is corrupt, was removed or is in another cluster
//	excluded          unknown    that cause has ended
//
// # Structure
//
// All decisions are made by a state machine without clock, goroutine, lock or I/O. It takes the events of event.go and
// returns the RPCs to start, what to log, a snapshot and its next wake-up time. Its rules are in three internal
// packages, which do not import each other:
//
//	evidence  when to check, and whether checks and heartbeats make a pass or a miss
//	health    suspicion, ejection and readmission, and whether there is a quorum
//	identity  who leads, whether members contradict each other, and which are excluded
//
// Package finding has the values that they exchange. From the verdicts and roles, evidence makes a Result for each member
// and round. From the results and roles, health makes a Verdict on each member. From the results and verdicts, identity
// makes a Role for each member. Package timing has the durations from which the rules derive theirs.
//
// In this package, machine.go and advance.go pass those values on, and snapshot.go and warning.go present them to users.
//
// prober.go runs the machine. rpc.go, shim.go and memberconn.go do the I/O, and handle.go shares probers.
//
// # Changing a rule
//
// A rule is a named function whose comment has its conditions and its reason, a script testdata/NAME.txt that shows it with
// exact times, and a row in docs/dev/rules.md. script_test.go describes the scripts. After a change, run
//
//	go test ./prober -run TestRules -rewrite
//
// and review the diff of testdata: it shows every RPC and transition that has changed.
package prober
