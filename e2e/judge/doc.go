// Package judge is for authors of fault scenarios, and checks the history that a scenario has recorded. It finds safety
// violations, measures how long an application was stalled, and compares quorumwise with the official client. That
// comparison enforces the design goal that quorumwise is never worse than the official client.
//
// Package scenario runs these checks for you, so you need this package only to analyze a history yourself. It
// understands only the workload of package [load]. To test your own application, start with
// [github.com/quorumwise/quorumwise/e2e/partitiontest].
//
// The input is a [load.Play], the history of one run. It holds etcd's revision history and the records of two
// applications, which write separate keys. One uses quorumwise, and the other uses the official client. A parameter
// named app takes the records of one of them:
//
//	p := result.Last().Play // The result is that of scenario.Run.
//	violations := judge.Safety(p.Apps[load.Ours], p)
//
// [Safety] checks the properties that must hold under any fault, such as linearizability. [LateWrites] finds failed
// writes that later overwrote newer data. [NeverWorse] finds the kinds of loss that only quorumwise had, where a loss
// is a failed call, a lost watch or a lost lease. [Compare] combines those three for a scenario that was generated from
// a random seed. [Sum] and [Waits] compute the figures of a report.
//
// # Limits of the comparison
//
// Where no failover is possible, one loss of the official client excuses all of quorumwise's losses of that kind in the
// same run. Only the seeded search compares the numbers of losses, with those of the last release. Likewise,
// [Compare] misses a needless wait of quorumwise that is shorter than some wait of the official client.
//
// The comparison can also be unfair to quorumwise. With thousands of watches and network latency, a run can end before
// the official client has resumed them all after a crash. A loss that both clients would suffer then counts against
// quorumwise alone.
//
// # The rules of a simulated seed
//
// In the simulation, a seed adds workers with further usage patterns, which [Habits] checks. The seeded search itself uses only
// the rules that do not compare the two clients, and compares with the last release instead. The references of a worker
// are the workers of the same kind in the official client's application. "Without a fault" means before the first
// fault, or from 6 s after one is healed. [Safety] applies to these workers too. So does [NeverWorse], except to the
// worker that reads its watch slowly and the client that calls rarely. The following rules apply in addition, and each
// entry describes a violation:
//
//   - "own writes": Without a fault, a serializable read, an STM, a new watch or a lease list misses what its worker
//     has written. Plain serializable reads are checked only for the clients that do not use clientv3.
//   - "losses without a fault": Without a fault, more quorumwise workers of one kind lose a call, stream or lease than
//     their references do.
//   - "losses of most clients": Most quorumwise workers of one kind have a loss, and they are more than twice as many
//     as the references that have one.
//   - "more losses": A worker that holds many leases, lists at a fixed rate, or keeps starting watches, leases or
//     clients has over twice as many losses as its reference. For such a worker, this replaces [NeverWorse].
//   - "latency": In some seconds before the first fault, the slowest tenth of one kind of call takes longer than twice
//     the time of its references, plus two round trips and 20 ms. The first call of a new client is such a kind. A round
//     trip leads to a member, and from there to its farthest peer.
//   - "silent end": The watch of a slow reader is closed without an error, and the watch of its reference is not.
//   - "progress": A call or stream hangs for 8 s longer than any of its references, or for 1 s longer without a fault.
//     The references must have been active in both halves of that time. A watch may be silent while the applications
//     are idle and nobody writes, unless a reference is told that there is no leader.
//   - "health": The client reports a member as healthy that has been partitioned, frozen or down for 4 s plus four
//     RTTs, or for 7 s plus four RTTs if the fault affects all members. The 4 s include two election timeouts, and
//     grow with them. It is also a violation to report a member as unhealthy or excluded 75 s after the last fault.
//   - "false warning": The client gives a warning that neither the deployment nor a fault of the last 75 s justifies.
//     The gateway's own warnings are not checked.
package judge

// Package e2e/internal/verdict decides which of these checks apply to a run, and adds rules of its own.
// The rules of a simulated seed are in these files:
//
//   - ownwrites.go has "own writes".
//   - habitlosses.go has "losses without a fault", "losses of most clients" and "silent end".
//   - counts.go has "more losses", and latency.go has "latency".
//   - progress.go has "progress".
//   - reports.go has "health" and "false warning".
