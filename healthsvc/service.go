// Package healthsvc is for authors of tools that serve or follow a shim's health protocol, and implements both sides of
// it. A shim is the optional process beside an etcd member that reports that member's health. The protocol is the
// standard gRPC health protocol (grpc.health.v1) with service names such as [Serving] and [Quorum], and with details in
// response headers and extra message fields.
//
// Use this package to write a monitor or a maintenance tool. quorumwise's Go client and gateway already use it, and
// a load balancer only needs a standard health check of "etcd.serving".
//
// A shim listens on port 2378 of its member's host or, if it is embedded, on the member's client port. [Follow]
// streams its reports:
//
//	conn, err := grpc.NewClient("a:2378", grpc.WithTransportCredentials(insecure.NewCredentials()))
//	if err != nil {
//		return err
//	}
//	defer conn.Close()
//	return healthsvc.Follow(ctx, conn, func(r membership.Report, _ time.Duration) {
//		fmt.Println("member", r.Member, "has a quorum:", r.Quorum)
//	})
//
// [Ask] reads the member's state once, and [HoldDrain] moves clients off the member. [Server] is the shim's side of
// the protocol.
//
// # Wire format
//
// Check and List return statuses and headers, and Watch streams the changes of a status. A Watch of "etcd.quorum"
// also repeats the status periodically, so that a client can detect a stalled or unreachable shim. These heartbeats
// have extra fields, which standard health clients ignore. The file heartbeat.proto beside this package has their schema.
//
// docs/health-protocol.md in the repository specifies the whole protocol.
package healthsvc

import (
	"slices"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quorumwise/quorumwise/membership"
)

// These are the service names for a HealthCheckRequest. A service is NOT_SERVING unless its condition holds.
const (
	// Serving is SERVING if the member has passed a quorum check within about 2.5 election timeouts, and is not a
	// learner, draining or corrupt. It outlasts a normal election, so use it for load balancers and readiness probes.
	Serving = "etcd.serving"
	// Quorum is SERVING if the member has recently passed a quorum check, which is a linearizable read. A check stays
	// valid for 250 ms by default, or longer if checks are slow. All members fail it during an election, so it suits
	// only clients that compare the members.
	Quorum = "etcd.quorum"
	// Leader is SERVING if the member is the leader and has a quorum.
	Leader = "etcd.leader"
	// Read is SERVING if the member serves serializable reads, which need no quorum, and is not corrupt.
	Read = "etcd.read"
	// Write is SERVING if the member has a quorum and the cluster has no alarm.
	Write = "etcd.write"
	// Voter is SERVING if the member is known to be a voting member, and not a learner.
	Voter = "etcd.voter"
	// Live is SERVING while the shim runs, even if etcd is down. Use it for the shim's liveness probe.
	Live = "etcd.live"
	// Drain is SERVING while the member is draining. A Watch of this service itself drains the member, for as long as
	// the stream is open, and needs the header that [HoldDrain] sends. A Check has no such effect.
	Drain = "etcd.drain"
)

// services are those that List returns.
var services = []string{Serving, Quorum, Leader, Read, Write, Voter, Live}

// State is what a shim knows about its member. A shim passes it to [Server.Publish], and a client gets it from
// [Ask].
type State struct {
	// Report holds the part of the state that heartbeats carry too, such as the IDs, the leader and Quorum.
	membership.Report
	// Serving is true if the service [Serving] is SERVING.
	Serving bool
	// Since is when Serving, Quorum or the result of [State.Why] last changed. It is zero if that is unknown.
	Since time.Time
	// Read is true if the service [Read] is SERVING.
	Read bool
	// Checked is when the latest successful quorum check began. It is zero if no check has passed.
	Checked time.Time
	// RoundTrip is the smoothed latency of successful quorum checks. It is zero if no check has passed.
	RoundTrip time.Duration
	// Fault describes a problem that does not keep the member from serving, such as a denied Status call. It is empty
	// if there is none.
	Fault string

	// DiskLatency is the recent duration of a WAL fsync. It is zero when the shim cannot read
	// etcd's metrics or the cluster has had too few writes lately. See [SlowDisk].
	DiskLatency time.Duration
	// LeaderMoved is when a shim of this cluster last began to replace a slow leader, or zero if this shim knows of no
	// attempt. Shims exchange this time, so that they all wait before the next attempt.
	LeaderMoved time.Time
	// Warnings lists the problems with the shim's own setup, if there are any.
	Warnings []Warning
}

func (s *State) holds(service string) bool {
	switch service {
	case Serving:
		return s.Serving
	case Quorum:
		return s.Quorum
	case Leader:
		return s.Quorum && s.Leader != 0 && s.Leader == s.Member
	case Read:
		return s.Read
	case Write:
		return s.Quorum && len(s.Alarms) == 0
	case Voter:
		return !s.Learner && (s.Member != 0 || !s.Checked.IsZero())
	case Drain:
		return s.Draining
	default:
		return service == Live
	}
}

func (s *State) status(service string) healthpb.HealthCheckResponse_ServingStatus {
	switch {
	case !known(service):
		return healthpb.HealthCheckResponse_SERVICE_UNKNOWN
	case s.holds(service):
		return healthpb.HealthCheckResponse_SERVING
	default:
		return healthpb.HealthCheckResponse_NOT_SERVING
	}
}

func known(service string) bool { return service == Drain || slices.Contains(services, service) }
