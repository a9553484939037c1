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
// returns the RPCs to start, what to log, a snapshot and its next wake-up time. Its rules are in three internal
// packages, which do not import each other:
//
//	evidence  when to check, and whether checks and heartbeats make a pass or a miss
//	health    suspicion, ejection and readmission, and whether there is a quorum
//	identity  who leads, whether members contradict each other, and which are excluded
//
// Package finding has the values that they exchange, and package timing the durations that they share. Here, machine.go
// and advance.go pass those values on, and snapshot.go and warning.go present them to users.
//
// prober.go runs the machine. rpc.go, shim.go and memberconn.go do the I/O, and handle.go shares probers.
//
// # Changing a rule
//
// A rule is a named function with its reason, a script testdata/NAME.txt, and a row in docs/dev/rules.md. script_test.go
// describes the scripts. After a change, run
//
//	go test ./prober -run TestRules -rewrite
//
// and review the diff of testdata: it shows every RPC and transition that has changed.
package prober
