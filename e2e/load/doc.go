// Package load is an application that uses etcd: it reads, writes, watches, keeps leases and takes a lock, through our
// client or the official one, and makes a [Record] of everything that it sees. Every application is a process of its
// own, except on a simulated network.
//
// # The standard workload
//
// A worker is a goroutine that does one kind of work. For each member of the cluster, the application has a worker that
// reads, one that writes, one that runs transactions, one that keeps a lease, one that watches [BeatPrefix], which
// changes all the time, and one that watches [QuietKey], which does not. Two more contend for a mutex of package
// concurrency. They are all in workers.go and quiet.go. A worker pauses for 100 ms between two calls. Calls have a
// deadline of 5 s, and leases a TTL of 5 s.
//
// Package scenario adds one more worker, which logs a failed Unlock or Resign and goes on, as most programs do
// (jobs.go). Where disks are slow or packets are delayed, it also makes the mutex always contended, so that both
// applications do the same work. The deadline of Lock is then twice the usual one.
//
// With [Config.Writers], the application has only writers, each with a key of its own. They show late writes.
//
// # The Lock and Campaign RPCs
//
// With [Config.LockRPCs], further workers call etcd's Lock and Campaign RPCs on the client's connection, as clients in
// other languages do (contenders.go). The risk that they test is a cancelled call whose key is deleted late, when the
// caller holds the lock under the same key.
//
// Each of the two RPCs has two locks, with four contenders each. A contender keeps its own lease alive, holds the lock
// for 5 s, and repeats a failed call with the same lease after 100 ms. Its calls have no deadline unless
// [Config.LockDeadline] sets one, which is 2 s in the scenarios with "deadline" in their name. A call that reaches that
// deadline does not count as failed, because that is how a wait for a held lock ends.
//
// # What a seed adds
//
// A seed varies the application with a [Profile], which adds up to thousands of watches on one stream (crowd.go). A
// simulated seed also adds the workers of a [habit.Set] (habits.go). Among those are the stubs: clients of package
// wire, which behave as those of other languages do (stub.go).
package load
