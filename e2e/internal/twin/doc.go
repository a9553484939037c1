// Package twin is for contributors, and compares quorumwise with a connection to one member. It plays one generated
// program through each of them, against two fresh clusters in virtual time.
//
// A seed draws a deployment, the habits of a client (package wire) and a program. Both clusters start empty and get the
// same writes, so even the revisions have to match. Nine seeds in ten go through the gateway with --grpc. The tenth
// compares the library with clientv3, and takes only the [wire.Usage] of its habits, because grpc-go decides what is on
// the wire.
//
// In a third of the seeds, etcd has a short progress interval, and the program waits for its notifications. The clusters
// are healthy, except that about a third of the programs end with an outage, in which no member has a leader. Some of
// the others end with an incident, such as the crash of a follower that does not have the direct connection.
//
// The deployment, the habits, the program, the outage and the incident each have their own random stream. So a new draw
// in one of them leaves the streams of the others as they were, but shifts all later draws in its own.
//
// # What is compared
//
// The test compares statuses, errors, messages, headers, events, times and what is left in the cluster, and prints the
// first step that differs. allowed.go has the differences that are allowed, each with its reason or its line in the
// manual.
//
// A call may take 3 ms and one round trip longer than at a member, for the hop and for the check before a write. A
// whole program may take half of that for each call. Large messages and replayed events get more time (compare.go).
//
// Where etcd itself fails a call with a broken connection or a timeout, we need not, and the comparison ends. We must
// still not hang, or grant an access that etcd denies. In an outage, we must fail as etcd does.
//
// The simulation has only the built-in etcd. So the acceptance tests whose names begin with TestJSONParity and
// TestLockRPCs compare fixed requests on older releases. They also cover malformed requests and the chunks of a JSON
// stream.
//
// # Files
//
//	plan.go         what a seed draws
//	steps.go        the steps of a program
//	requests.go     the requests in those steps
//	progress.go     the waits for periodic progress notifications
//	outage.go       the calls and streams without a leader
//	invalid.go      the writes that are not compared without a leader
//	incident.go     the faults that the gateway has to hide; backlog.go has that for a slow reader
//	side.go         starts one cluster, and plays the program on it
//	calls.go        the client's calls and logins
//	watches.go      its watches and observers; followed.go reads their streams
//	observation.go  what is recorded, and which values are normalized
//	compare.go      finds the first difference, and allows time for the hop
//	allowed.go      the table of the differences that are allowed
package twin
