// Package load is for authors of fault scenarios, and generates their workload. It runs a test application that reads,
// writes, watches, renews leases and takes a lock, through quorumwise or the official client. The application records
// each operation as a [Record], and package judge checks that history.
//
// The package is a building block of the scenarios, without a promise of compatibility. To test your own application,
// start with [github.com/quorumwise/quorumwise/e2e/partitiontest].
//
// Pass [Role] to [cluster.Main], start an application with [Start], and collect its records with [App.Stop]. Each
// application is a child process, except on a simulated network.
//
// # The standard workload
//
// A worker is a goroutine that does one kind of work. For each member of the cluster, the application has a worker that
// reads, one that writes, one that runs compare-and-swap transactions, one that renews a lease, one that watches
// [BeatPrefix], which changes all the time, and one that watches [QuietKey], which does not. Two more workers contend
// for a mutex of package concurrency. A worker pauses for 100 ms between two calls. Calls have a timeout of 5 s, and
// leases have a TTL of 5 s.
//
// Package scenario adds one more worker, which logs a failed Unlock or Resign and does not retry it, as most programs
// do. Where disks are slow or packets are delayed, that package also keeps the mutex contended, so that the two
// applications that it compares do the same work. The timeout of Lock is then doubled.
//
// With [Config.Writers], the application has only writers, each with its own key. They reveal late writes, which etcd
// applies after their caller has seen them fail.
//
// # The Lock and Campaign RPCs
//
// With [Config.LockRPCs], further workers call etcd's Lock and Campaign RPCs on the client's connection, as clients in
// other languages do. They test for a race: etcd can delete the key of a cancelled call after the caller's retry has
// acquired the lock under the same key.
//
// Each of the two RPCs has two locks, with four contenders each. A contender keeps its own lease alive, holds the lock
// for 5 s, and retries a failed call with the same lease after 100 ms. Its calls have no deadline unless
// [Config.LockDeadline] sets one, which is 2 s in the scenarios with "deadline" in their name. A call that reaches that
// deadline does not count as failed, because that is how a wait for a held lock ends.
//
// # What a seed adds
//
// A scenario that is generated from a random seed varies the application with a [Profile], which adds up to thousands
// of watches on one stream. In the simulation, it also adds the workers of [Config.Habits]. Some of those, the stubs,
// call etcd's API without clientv3, as clients in other languages do.
package load

// The workers are in these files:
//
//   - workers.go and quiet.go have the standard workload.
//   - jobs.go has the worker that does not retry Unlock or Resign.
//   - contenders.go has the callers of the Lock and Campaign RPCs.
//   - crowd.go has the additional watches of a Profile.
//   - phases.go ends the workload, and recovery*.go have the check that follows it.
//   - habits.go starts the workers of a habit.Set, and stub.go has the stubs, which use package wire.
//   - heldleases.go, lists.go and latecomers.go have the workers of a large deployment.
