// Package verdict is for the runners of scenarios and seeds, and decides whether a scenario or a seed has passed, on
// real processes and in the simulation alike. It does no I/O.
//
//   - [Judge] judges one attempt of a named scenario. It marks the losses that have an exception (exceptions.go), and
//     applies the rules (rules.go, timing.go, lockrpcs.go, recovery.go, and those of package judge) to the rest.
//   - [JudgeSeed] judges one attempt of a seed (seed.go, guarantees.go).
//   - A [Policy] says what several attempts amount to.
//
// # The rules of a named scenario
//
// The rules are about our application, so two holders of a lock in the official client's application do not affect
// the result. The scenario's [Expectation] says which of them apply. Leaderless time is that in which no member
// committed a write.
//
// [judge.SafetyRule] requires that reads and writes are linearizable, that no write is applied twice, that every event
// arrives once and in order, that no lock has two holders, and that a closed client leaves no goroutine.
//
// [GuaranteeRule] requires the following (checkGuarantees):
//
//   - No abandoned write overwrites newer data. Where shims drop late writes, that holds for the official client too.
//   - Where the official client fails no call, or loses no watch or lease, neither does ours. Quiet watches survive a
//     compaction whatever the official client's do.
//   - No lease is lost that its owner could have renewed.
//   - No call fails during a drain, or while a shim replaces a slow leader.
//   - With --move-slow-leader, the leadership moves once or stays, as the scenario says.
//
// [FailoverRule] requires that no call fails which another member could have served, whatever the official client does
// (needlessFailures). No member can serve in an election, so a read may reach its deadline there, and other calls may
// fail if the leader was hit. The RPCs Lock, Campaign, Unlock and Resign must survive a lost leader too, because the
// library and the gateway's gRPC mode repeat their requests. Only the exceptions with evenIfRepeated apply to them,
// such as a lost lease.
//
// [TimingRule] requires the following (checkTiming):
//
//   - No worker waits for longer than [Patience], which is 2 s, not counting leaderless time. After a write that has
//     failed at a lost leader, those count from its end, which must come within etcd's request timeout. Where a failover cannot
//     help, the official client's longest wait is added to that limit. If the mutex is always contended, the other
//     waits are also compared without it.
//   - With the Lock and Campaign RPCs, no lock stays free for over 2 s while a contender waits, not counting leaderless
//     time.
//   - Where no member has to be ejected, our client closes no more connections than the official client.
//   - Puts are fast again within [RecoveryTime] if a shim has to replace a slow leader.
//
// An attempt that breaks no rule is still inconclusive if the fault should have stalled the official client and did
// not, or if the cluster was leaderless for over 10 s (missingEvidence). On real processes, it is also inconclusive if
// calls failed as they do on a busy machine: they timed out, or there was an unplanned election (machineMayExplain).
//
// # The rules of a seed
//
// [JudgeSeed] holds a seed only to docs/guarantees.md. Everything else is measured, and compared with the last release:
// see package compare.
//
// [judge.SafetyRule] applies to every seed, except that a watch may end or stay behind. [FailoverRule] applies to the seeds
// that begin with the loss of a member ([HasFailoverGuarantees]), until a fault of another kind begins. It allows no loss
// at all, except in the cases that the guarantees state themselves (guarantees.go).
//
// A false warning or log line, a false answer of Health, and a read that misses its client's own write are each a [Remark].
// So is a second holder of Go's mutex after a failed Unlock, which no guarantee rules out (mutex.go).
//
// # Recovery
//
// [RecoveryRule] applies to every scenario and seed. Within 45 s on the healthy cluster, each watch must deliver or end,
// and each client must read, write, renew a new lease and take locks. The rule is broken if more of our watches or
// clients of one kind fail a check than of the official client's, which gets 40 s. It has no exceptions, but leaves out the
// results of a seed that cannot be compared (comparableRecovery).
//
// # Warnings
//
// [BlameRule] is broken in a named scenario by any warning in the log of our client, gateway or shims, other than
// checks_fail. No fault excuses one. On real processes, it applies only if QUORUMWISE_CHECK_WARNINGS is set.
//
// # Exceptions
//
// An exception is a documented case in which a loss in a named scenario does not count against our client. A loss is a
// failed call, a lost watch or lease, or a wait of over a second. exceptions.go has the only table of them. Each entry
// names its place in the manual, or explains a rare case itself.
//
// An exception drops no record. It sets [load.Record.Excepted], which play.json and the timeline show, so safety is
// judged on everything.
//
// The scenarios leader-cut, leaders-killed and leader-replaced show the exception for a lost leader, and
// gateway-elections and rolling-restart that for a leader transfer. gateway-follower-cut shows the TCP relay's, and
// leader-frozen and rolling-defragmentation that for leases.
//
// # Repeats
//
// One violation of safety or recovery is a failure everywhere. Other findings can come from chance or from a busy
// machine, so the scenario or seed is run again:
//
//   - A named scenario on real processes fails at once by [GuaranteeRule]. It is run again if it was inconclusive, or
//     broke only [FailoverRule] or [TimingRule], and fails if two attempts break either ([RealScenario]).
//   - A seed on real processes fails at once by [FailoverRule]. If a busy machine can explain its losses, it fails only
//     if a second attempt has such losses too. It is broken if the harness could not finish two attempts ([RealSeed]).
//   - In the simulation, [FailoverRule], [BlameRule], [LeakRule] and [CrashRule] fail at once. Any other rule must be broken
//     again by three quarters of the repeats. Three attempts that cannot be judged are inconclusive ([Simulation]).
//
// A loss that is too rare for the repeats to confirm is left to package compare, which adds up the losses of many seeds.
package verdict
