// Package draw is for the seeded search, and turns a seed into a deployment, an application, latent conditions and
// faults. It does no I/O.
//
// Each dimension is drawn by itself (choice.go), so a new dimension changes no seed, and a new choice changes only the
// seeds that draw it. The names of dimensions and the values of choices are hashed, so renaming one changes what seeds
// draw. The habits of package wire are the exception: they come from one random stream, as [wire.Draw] explains.
//
// # What a seed draws
//
// [From] draws the following, with the weights in plan.go. The reads, writes and watches of the standard workload run
// too.
//
//   - The cluster has 1, 3 or 5 members, and may have TLS, passwords and shims.
//   - Clients get a list of members, a DNS name or a load balancer, and have an RTT of 0, 1, 5 or 20 ms to the members.
//     On real processes, the DNS name needs Linux.
//   - Our application uses client.New, client.DialOptions, or the official client behind the gateway. The gateway runs
//     with --grpc, or more rarely as a TCP relay. In three seeds of ten, it or the library has a check interval of 1 or 2 s.
//   - One stream has 1 to 5,000 watches, of which up to three watch a busy key and the rest a quiet key. There may be
//     prefixes, deletes, PrevKv, and values of 100 kB with a receive limit of 250 kB.
//   - Calls have a deadline of 1.5 to 30 s. The application may have leases, locks and interceptors of its own.
//   - A latent condition does no harm until a connection or a watch has to be made again. It is an [Obstacle]: new
//     connections are refused, the client certificate has expired, or the permission for one watch is revoked.
//     Independently, all history but that of about the last second may be compacted just before the first fault.
//   - One to four faults follow each other. A fault is a stall of one member, of each in turn or of all, the loss of
//     the client's network, a drain, a leader transfer, a partition, or a crash and restart. It lasts 0.3 to 3 s, or in
//     one case of ten 6 or 16 s.
//
// # What a simulated seed adds
//
// [Simulated] starts from the same plan. To save CPU time, it has at most 600 watches and half as many clusters of
// five, and in most seeds a worker calls every 250 ms instead of every 100 ms. It adds the following, with the weights
// in simulated.go, habits.go, path.go, replies.go, streams.go, timers.go and life.go.
//
//   - The applications rest, which means that they make no calls. In one seed of five they rest for 20 or 70 s around
//     the faults, and in one of ten for 5 to 20 minutes in all. A rest can have bursts of calls, other writers or none,
//     and faults of its own. Seeds with long rests compact automatically.
//   - The RTT can be 60, 200 or 600 ms, and a follower can lag by 5 or 50 ms.
//   - In about one seed of seven, etcd has the timers that installers set: an election timeout of 5 s, and a heartbeat
//     interval of 250, 500 or 1,000 ms. Lease TTLs are then five times as long, and so are the faults, up to 40 s.
//   - Tokens are simple ones or JWTs, and last for etcd's default of five minutes.
//   - Up to two events join the faults: a member catches up by snapshot, a follower restarts and then leads, all
//     members restart in turn, a member is replaced, users and roles change, a password is set again, a NAT forgets all
//     connections, or the gateway restarts after SIGTERM.
//   - From seed 200 on, about one seed in fifteen has a single fault of 12 s instead: the path between the applications
//     and the target carries only 1.5 Mbit/s, or loses large packets. They then start ten Gets of 32 or 4 kB a second.
//   - From seed 1000 on, about one seed in seven loses the replies of the target, or of all members, while the requests arrive.
//   - From there on, the members limit the streams of a connection in about one seed of eight. The lowest limit leaves the
//     application's streams just room enough on two connections.
//   - The applications get the further workers of a [habit.Set]: an STM, package ordering, reads after writes, a slow
//     reader, a client with rare calls, a caller of Health, and the Lock and Campaign RPCs. Those RPCs can time out and
//     be repeated after a pause, at once, or up to 0.6 s before their deadline. An Unlock can be given up and repeated
//     too.
//   - The gateway with --grpc gets clients on raw stubs, with the habits of other languages from package wire. They
//     speak gRPC or, in about a third of their seeds, JSON. Each is compared with the same client on a connection of
//     its own to a member. Habits with which that client would fail before any fault are not drawn, such as a
//     connection per call where new connections are refused.
//   - In two seeds of five, an event of the cluster's [Life] follows the workload. All members restart, or they are
//     restored from a snapshot, with or without a revision bump, a new cluster ID and a past. Behind a DNS name, one
//     member or all can move to a new address, and a member of another cluster can take the old one.
//
// # Sizes and distances
//
// From seed 1000 on, a simulated seed also draws the following, with the weights in scale.go. Sizes have a logarithmic
// scale, so that most seeds stay cheap. The few older seeds that CI keeps are exempt.
//
//   - The members are 0, 2, 30 or 80 ms apart, and one of them can be 30 or 80 ms farther.
//   - The application holds 1 to 2,000 leases on one stream, and lists 1 kB to 4 MB every 1 to 3 s.
//   - It keeps adding watches to an open stream, taking leases, or starting clients that write once and exit. So those
//     also begin during each fault.
//   - The only fault can be an outage of all members for 2 to 60 s, under the workload. Such a seed always holds leases and
//     adds watches and leases.
//   - Or the only fault is that lists of 1 to 3 s fill the link from each member to 70, 80 or 90 %.
package draw
