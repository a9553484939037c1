// Package simulation is for tests, and runs unmodified etcd servers, shims, gateways and clients in the virtual time of
// testing/synctest, on a network in memory. Its [Network] is a cluster.Network, so packages cluster, load and scenario
// work on it as on real processes. Package search plays scenarios and seeds on it.
//
// # A cluster for a test
//
// [Run] makes a synctest bubble, and gives the test a network for cluster.Start. simulation_test.go has examples.
// Faults follow the dialer, so a client must use that of Cluster.ClientConfig, or [Network.Dialer].
//
// A program runs one bubble at a time. From its first one on, its gRPC clients, shims and gateways have no real
// sockets.
//
// Other work on the machine does not falsify a run. But runs do not repeat exactly, because elections, latencies and
// the order of the goroutines at one instant are random.
//
// # When virtual time stands still
//
// Virtual time advances only while every goroutine of the bubble waits for another one or for a timer. It stands still
// if a goroutine waits for a real socket, or for a mutex whose holder waits for time. After 90 s, or longer while
// goroutines are working or the machine is busy, the program prints the stacks with that goroutine's first, and exits.
//
// # What the simulation cannot show
//
//   - Work takes no time, so nothing is short of CPU. The scenarios machine-busy and slow-leader-cpu-overload and both
//     defragmentations are skipped.
//   - A frozen process stops its sockets and its raft loop, but not its other timers. The scenario application-paused
//     is skipped.
//   - There is no kernel. Send buffers have no limit and no TCP timeout fires, so the client cannot see stuck bytes,
//     and shims reset no connection. Both late-writes-dropped scenarios are skipped.
//   - Connections take turns on a narrow link and lose no packet there, so checks stay fast beside a transfer. With
//     [Network.UseFIFO] they wait behind it.
//   - Only the built-in etcd runs, so older releases need real processes.
//   - A slow disk delays only etcd's write-ahead log, and not its backend.
//
// # Upgrading etcd or gRPC
//
// The simulation reaches into etcd, clientv3 and gRPC by reflection and go:linkname. So an upgrade can need a change in
// seams.go, or in clients.go, internals.go or watchers.go of package member.
package simulation
