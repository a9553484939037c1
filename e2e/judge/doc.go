// Package judge says what a play has shown: which promises of safety were broken, how long an application was
// interrupted, and which writes came back over newer ones. A play is one run of a scenario or seed. Package verdict
// decides which of these checks apply to a play, and adds rules of its own.
//
// The checks compare what the applications recorded with the store's own history, and our application with that of the
// official client. No application writes keys of another one.
//
//   - [Safety] checks what no fault excuses.
//   - [LateWrites] finds the abandoned writes that have overwritten newer data.
//   - [NeverWorse] finds the kinds of loss that our application had and the official client's did not.
//   - [Compare] combines those three for a seed, and limits our longest wait to 1 s above the official client's, in
//     wall-clock time. A wait for the mutex also passes if it keeps that margin when both waits are counted from their
//     last turn before the fault.
//   - [Sum] and [Waits] give the figures of a report.
//
// # Limits of the comparison
//
// Where no failover is possible, one loss of the official client excuses all of ours of that kind in the same play.
// Only the totals of package verdict compare their numbers. Likewise, [Compare] misses a needless wait of ours that is
// shorter than some wait of the official client.
//
// The comparison can also be unfair to us. With thousands of watches and an RTT, a play can end before the official
// client has resumed them all after a crash. A loss that it would have suffered later then counts against ours alone.
//
// # The rules of a simulated seed
//
// [Habits] judges the workers that a simulated seed adds, and also knows what the harness has really done. The
// references of a worker are the workers of the same kind in the official client's application. "Without a fault" means
// before the first fault, or from 6 s after one is healed. Safety applies to these workers too, and so does
// [NeverWorse], except to the slow reader and the client with rare calls. A finding names one of the following rules:
//
//   - "own writes": Without a fault, a serializable read, an STM, a new watch or a lease list misses what its worker
//     has written. Plain serializable reads are checked only on the clients with raw stubs (ownwrites.go).
//   - "losses without a fault": Without a fault, more of our workers of one kind lose a call, stream or lease than of
//     their references (habitlosses.go).
//   - "losses of most clients": Most of our workers of one kind have a loss, and over twice as many as of their
//     references (habitlosses.go).
//   - "silent end": The watch of a slow reader is closed without an error, and its reference's is not (habitlosses.go).
//   - "progress": A call or stream neither progresses nor ends for 8 s longer than any of its references, or without a
//     fault for 1 s longer. The references must have been active in both halves of that time. A watch may be silent
//     while the applications rest and nobody writes, unless a reference is told that there is no leader (progress.go).
//   - "health": Health calls a member healthy that has been cut off, frozen or down for 4 s, or for 7 s if all members
//     are, plus four RTTs. Or it calls a member unhealthy or excluded 75 s after the last fault. A client that first
//     connects through a distant load balancer may call a member unhealthy while it warns of unreachable members
//     (reports.go).
//   - "false warning": Neither the deployment nor a fault of the last 75 s justifies a warning. The gateway's own
//     warnings are not read (reports.go).
package judge
