// Package judge is for authors of fault scenarios, and checks the history that a scenario has recorded. It finds safety
// violations, measures how long an application was stalled, and compares quorumwise with the official client. That
// comparison enforces the design goal that quorumwise is never worse than the official client.
//
// The package is a building block of the scenarios, without a promise of compatibility. It understands only the
// workload of package [load]. To test your own application, start with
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
// is a failed call, a lost watch or a lost lease. [Seed] checks a scenario that was generated from a random
// seed. [Sum] and [Waits] compute the figures of a report.
//
// # Limits of the comparison
//
// Where no failover is possible, one loss of the official client excuses all of quorumwise's losses of that kind in the
// same run. Only the seeded search compares the numbers of losses, with those of the last release.
//
// The comparison can also be unfair to quorumwise. With thousands of watches and network latency, a run can end before
// the official client has resumed them all after a crash. A loss that both clients would suffer then counts against
// quorumwise alone.
//
// # The rules of a seed
//
// [Safety] applies to all workers of a seed, except that a watch may end or stay behind. In the simulation, a seed adds
// workers with further usage patterns, to which the following rules apply too. "Without a fault" means before the first
// fault, or from 6 s after one is healed. Each entry describes a violation:
//
//   - "own writes": Without a fault, a serializable read, an STM, a new watch or a lease list misses what its worker
//     has written. Plain serializable reads are checked only for the clients that do not use clientv3.
//   - "health": The client reports a member as healthy that has been partitioned, frozen or down for 4 s plus four
//     RTTs, or for 7 s plus four RTTs if the fault affects all members. The 4 s include two election timeouts, and
//     grow with them. It is also a violation to report a member as unhealthy or excluded 75 s after the last fault.
//   - "false warning": The client gives a warning that neither the deployment nor a fault of the last 75 s justifies.
//     The gateway's own warnings are not checked.
package judge

// Package e2e/internal/verdict decides which of these checks apply to a run, and adds rules of its own.
