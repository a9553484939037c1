// Package client is for Go programs that use etcd, and adds quorum-aware failover to clientv3, the official client.
//
// An etcd member that is cut off from its quorum still accepts connections and answers pings, so clientv3 keeps using
// it: calls time out, watches go silent and leases expire. This package detects such a member, or a frozen one, and
// moves reads, watches and lease renewals to another member. The cluster needs no change.
//
// # Creating a client
//
// Replace clientv3.New with [New], and list every member. The result is a plain *clientv3.Client, so the rest of the
// program stays as it is:
//
//	cli, err := client.New(clientv3.Config{Endpoints: []string{"a:2379", "b:2379", "c:2379"}})
//	if err != nil {
//		return err
//	}
//	defer cli.Close()
//
// One DNS name with an address for each member, or one TCP load balancer, works too. If a framework calls clientv3.New
// for you, give it [DialOptions]. The package requires clientv3 3.7.
//
// # Handling a failed write
//
// Writes go to the leader. If the leader is lost, the writes in flight fail, and etcd may still apply them. The client
// does not retry them; [OutcomeUnknown] recognizes their errors, and its documentation shows how to retry safely.
// Such an error can wrap rpctypes.ErrTimeout, so compare errors with errors.Is and not with ==.
// New calls wait while the cluster elects a leader, so give every call a deadline, of at least 5 s if you can.
//
// # Monitoring
//
// Failover cannot work in every deployment, as when the endpoints name only one member. The client then logs a warning
// to [log/slog.Default]. A program can read the warnings with [Warnings], or follow them with [Changes]. Run this
// loop in a goroutine of its own. Each status has all current warnings, so a warning can be seen more than once:
//
//	for status := range client.Changes(ctx, cli) {
//		for _, w := range status.Warnings {
//			if w.Cause == client.CauseSingleEndpoint {
//				log.Printf("etcd failover is off: %s; %s", w.Detail, w.Remedy)
//			}
//		}
//	}
//
// [Ready] serves a readiness probe, [Health] returns the state of each member, and [Metrics] exports states and
// warnings to Prometheus.
//
// # How it works
//
// The client sends the members quorum checks. These are small linearizable reads, which a member can answer only after
// a ReadIndex round with a majority. They use the client's own TLS configuration and login, and need no permission.
// As in gRPC's outlier detection, the members are compared: one is ejected only if it keeps missing checks that
// another passes. An election therefore ejects no healthy member, but a member that is overloaded can be ejected.
//
// If the client has not written for about 10 ms, a write normally waits for one such check of the leader first. That
// costs a round trip, and keeps the write from being sent to a leader that is already cut off.
//
// A shim is an optional process beside a member, which checks that member once for all clients. The client uses shims
// if it finds them, and works without them.
//
// The file docs/guarantees.md in this module says what holds in a fault, and under which conditions.
package client
