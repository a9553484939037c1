// Package healthsvc is how the health of an etcd member is told: service names, headers and
// heartbeats on the standard gRPC health protocol. [Server] tells, [Follow] and [Ask] listen.
//
// Check and List answer with a status and with headers, Watch sends each change. Watch of
// etcd.quorum also repeats the status as a heartbeat. A heartbeat carries these fields beside the
// status, which other clients of the protocol skip:
//
//	message HealthCheckResponse {
//	  ServingStatus status = 1;
//	  fixed64 cluster = 1001;
//	  fixed64 member = 1002;
//	  fixed64 leader = 1003;
//	  uint64 term = 1004;
//	  bool learner = 1005;
//	  bool draining = 1006;
//	  repeated string alarms = 1007;
//	  string reason = 1008;       // why the status is not SERVING
//	  uint64 interval_ms = 1009;  // when the next heartbeat is due
//	  bool corrupt = 1010;        // a CORRUPT alarm names this member
//	}
package healthsvc

import (
	"slices"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quorumwise/quorumwise/membership"
)

// Each service is SERVING exactly when its comment holds, else NOT_SERVING.
const (
	Serving = "etcd.serving" // usable by a client that cannot compare members
	Quorum  = "etcd.quorum"  // a quorum check begun within the window has passed
	Leader  = "etcd.leader"  // leads, with quorum
	Read    = "etcd.read"    // answers reads that need no other member
	Write   = "etcd.write"   // quorum, and no alarm
	Voter   = "etcd.voter"   // has a vote in its cluster
	Live    = "etcd.live"    // the server of these services runs, whatever etcd does
	Drain   = "etcd.drain"   // the member drains: it does for as long as somebody watches this
)

// services are those that List always returns.
var services = []string{Serving, Quorum, Leader, Read, Write, Voter, Live}

// State is all that a shim knows of its member.
type State struct {
	membership.Report
	Serving   bool          // see [Serving]
	Since     time.Time     // since when Serving, Quorum and Why are as they are; zero: not known
	Read      bool          // see [Read]
	Checked   time.Time     // when the newest quorum check that passed began; zero: none has
	RoundTrip time.Duration // of quorum checks, smoothed
	Fault     string        // what else is wrong, and does not keep the member from serving

	// DiskLatency is the recent duration of a WAL fsync. It is zero when the shim cannot read
	// etcd's metrics or the cluster has had too few writes lately. See [SlowDisk].
	DiskLatency time.Duration
	// LeaderMoved is when a shim of this cluster last began to replace a slow leader, as far as
	// this shim knows. Shims pass it on to each other to share one cool-down.
	LeaderMoved time.Time
	// Warnings lists what this shim cannot do as it is deployed.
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
