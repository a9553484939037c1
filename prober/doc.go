// Package prober is for authors of proxies and monitors, and reports which members of an etcd cluster can reach a
// quorum. Most programs need only package [github.com/quorumwise/quorumwise/client], which runs a prober and has
// aliases for [Member], [State], [Warning] and [Cause].
//
// [Open] starts the checks, and [Handle.Snapshot] returns their results:
//
//	h := prober.Open(prober.Config{Endpoints: []prober.Endpoint{
//		{Address: "a:2379"}, {Address: "b:2379"}, {Address: "c:2379"},
//	}})
//	defer h.Close()
//	for {
//		snapshot, changed := h.Snapshot()
//		for _, m := range snapshot.Members {
//			log.Println(m.Endpoint, m.State, m.Reason)
//		}
//		select {
//		case <-changed:
//		case <-ctx.Done():
//			return
//		}
//	}
//
// # Quorum checks
//
// A quorum check is a small linearizable read, whose ReadIndex needs the leader and a majority. The prober sends it on
// a connection of its own. A member can also have a shim, an optional process beside it that checks it for all clients.
// While the shim's heartbeats report a quorum, they replace the prober's checks.
//
// The prober does outlier detection. It evaluates all members at the same moment, which is called a round. A failed or
// late check is a miss, and counts only if another member passes in that round. So no member is ejected while all of
// them fail, as in an election or a pause of this process. An overload that stalls only some members can eject those.
//
// # States
//
// A member begins as [Unknown]. These are the main transitions:
//
//	from              to         when
//	unknown, suspect  healthy    it passes a round
//	unknown, healthy  suspect    it misses a round
//	suspect           unhealthy  it has missed four rounds in a row, with the default stall tolerance
//	unhealthy         healthy    it passes a round or, if it is flapping, all rounds for up to a minute
//	all but excluded  unknown    no member has had a quorum for 5 s
//	any               excluded   it is a learner, is being drained, is corrupt, was removed or is in another cluster
//	excluded          unknown    the reason for its exclusion has ended
//
// This package is a building block without a promise of compatibility. Only the types that the promised packages expose have one.
package prober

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
// Package warn decides when a finding becomes a warning.
//
// prober.go runs the machine. rpc.go, shim.go, memberconn.go and silence.go do the I/O, and handle.go shares probers.
// log.go logs the changes of state, and passes each snapshot to package incident. flaps.go leaves out those that
// slow members cause.
//
// # Changing a rule
//
// A rule is a named function whose comment has its conditions and its reason, a script testdata/NAME.txt that shows it
// with exact times, and a link to that in docs/dev/rules.md. script_test.go describes the scripts. After a change, run
//
//	go test ./prober -run TestRules -rewrite
//
// and review the diff of testdata: it shows every RPC and transition that has changed.
