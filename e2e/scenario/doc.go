// Package scenario is for authors of fault scenarios, and runs tests that compare quorumwise with the official client.
// A scenario starts an etcd cluster and two applications with the workload of package [load], one for each client. It
// injects a fault, heals it, and checks what the applications have recorded.
//
// The package is a building block of the partition command, without a promise of compatibility.
// To test your own application, start with [github.com/quorumwise/quorumwise/e2e/partitiontest].
//
// [List] has the named scenarios, and [FromSeed] generates a random one. Pass either kind to [Run]:
//
//	cluster.Main(load.Role) // This must be the first call of main or TestMain.
//	result := scenario.Run(ctx, scenario.List[0], scenario.Options{Dir: dir})
//	fmt.Println(result.Status, result.Last().Why)
//
// # One attempt
//
// An attempt starts a cluster and both applications, injects the fault, heals it, and lets the applications recover.
// Meanwhile an observer, which is a client that bypasses the network faults, writes through every member and records
// etcd's revision history. Its writes are called beats, and long gaps between them count as leaderless time. In a named
// scenario, the observer also compacts the history periodically. A final write shows which watches have survived.
//
// # The recovery check
//
// After the final write, the applications end their workload, but keep their clients and watches. A simulated seed can
// now restart, restore or move the members. Then the watched keys are written once more, and each application checks
// that its watches and clients work: see [load.App.CheckRecovery]. What works with the official client has to work with
// quorumwise.
//
// # Equal exposure in a seed
//
// A scenario from a seed compares the two applications, so its faults have to affect both alike. A fault affects either
// all members or one member, called the target. Both applications open the watches of their [load.Profile] on the
// target, and a client with only one connection connects to the target. A member stalls for 0.3 s before it crashes, so
// that both applications have calls in flight on it.
//
// The added RTT, and conditions that hinder a later failover, such as refused connections, begin once the watches exist
// and last until the end. With more than 20 ms of RTT, the mutex is always contended, so that both applications do the
// same work.
//
// A seed can restart a follower and then make it the leader. Behind a DNS name or a load balancer, it chooses the
// target for this, because the official client uses no other member.
//
// # Networks
//
// A seed determines the deployment, the workload and the faults, but not the timing of the processes. The TCP proxies
// of the default network acknowledge the bytes that they hold back, so TCP's timeouts fire only with [Options.Hosts].
// That network adds no RTT, and skips the seeds that need refused connections.
package scenario

// The parts are in these files and packages:
//
//   - play.go runs one attempt, observer.go has the observer, and collect.go makes the final write.
//   - seed_setup.go, seed_faults.go and seed_events.go apply a seed's conditions, faults and events.
//   - life.go and life_move.go apply the events of a cluster's life, and recovery.go runs the recovery check.
//   - Package e2e/internal/draw says what a seed can generate.
//   - Package e2e/internal/verdict has the rules, and the policy for further attempts.
//   - Packages e2e/internal/measure and e2e/internal/compare hold a seed against a release and the official client.
