// Package scenario plays what happens to etcd clusters in operation, with an application that uses our client and one
// that uses the official client, both under the same load. [List] has the named scenarios, and [FromSeed] returns one
// that a seed has drawn. Package load has the workload, and package verdict the rules.
//
// # One attempt
//
// An attempt starts a cluster and both applications, injects the fault, heals it, and lets the applications recover
// (play.go). Meanwhile an observer, which no network fault affects, writes through every member and records the store's
// history (observer.go). Its writes are called beats, and the gaps between them are the leaderless time. In a named
// scenario it also compacts the store periodically. A final write shows which watches have lasted (collect.go). [Run]
// makes further attempts until the policy of package verdict has a result.
//
// # Equal exposure in a seed
//
// A seed compares the two applications, so its faults have to hit both alike. A fault hits all members, or one member
// called the target. Both applications open their drawn watches at the target, and a client with only one connection
// has it there. A member stalls for 0.3 s before it crashes, so that both applications have calls in flight at it
// (seed_faults.go).
//
// The RTT and the latent conditions begin once the watches exist, and last to the end (seed_setup.go). Beyond 20 ms of
// RTT the mutex is always contended, so that both applications do the same work.
//
// Behind a DNS name or a load balancer, the follower that restarts and then leads is the target, because the official
// client uses no other member (seed_events.go).
//
// # Networks
//
// A seed fixes the combination, but not the timing of the processes. Relays acknowledge the bytes that they hold back,
// so TCP's timeouts fire only with [Options.Hosts]. That network adds no RTT, and skips the seeds that draw refused
// connections.
package scenario
