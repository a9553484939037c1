package healthsvc

import (
	"strings"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/healthsvc/internal/heartbeatpb"
	"github.com/quorumwise/quorumwise/membership"
)

// A program panics if two of its .proto files are registered under one path, so --proto_path gives ours a prefix.
//go:generate protoc --proto_path=quorumwise/health/v1=. --go_out=. --go_opt=module=github.com/quorumwise/quorumwise/healthsvc,default_api_level=API_OPAQUE quorumwise/health/v1/heartbeat.proto

// encode returns the fields of a heartbeat, but for the interval.
func encode(r membership.Report) []byte {
	// Marshal fails only for text that is not UTF-8, and the reason can quote a server's error.
	fields, _ := proto.Marshal(heartbeatpb.Heartbeat_builder{
		Cluster: uint64(r.Cluster), Member: uint64(r.Member), Leader: uint64(r.Leader), Term: r.Term,
		Learner: r.Learner, Draining: r.Draining, Corrupt: r.Corrupt, Answers: r.Answers,
		Alarms: r.Alarms, Reason: strings.ToValidUTF8(r.Reason, "?"),
	}.Build())
	return fields
}

// appendInterval completes the result of [encode].
func appendInterval(fields []byte, interval time.Duration) []byte {
	beat := heartbeatpb.Heartbeat_builder{IntervalMs: uint64(interval.Milliseconds())}.Build()
	fields, _ = proto.MarshalOptions{}.MarshalAppend(fields, beat)
	return fields
}

// decode reads a heartbeat. It reports false for an answer that is none.
func decode(resp *healthpb.HealthCheckResponse) (_ membership.Report, interval time.Duration, ok bool) {
	var beat heartbeatpb.Heartbeat
	if err := proto.Unmarshal(resp.ProtoReflect().GetUnknown(), &beat); err != nil || beat.GetIntervalMs() == 0 {
		return membership.Report{}, 0, false
	}
	report := membership.Report{
		Quorum:  resp.GetStatus() == healthpb.HealthCheckResponse_SERVING,
		Cluster: membership.ID(beat.GetCluster()), Member: membership.ID(beat.GetMember()), Leader: membership.ID(beat.GetLeader()), Term: beat.GetTerm(),
		Learner: beat.GetLearner(), Draining: beat.GetDraining(), Corrupt: beat.GetCorrupt(), Answers: beat.GetAnswers(),
		Alarms: beat.GetAlarms(), Reason: beat.GetReason(),
	}
	return report, time.Duration(min(beat.GetIntervalMs(), maxInterval)) * time.Millisecond, true
}

const maxInterval = 60_000 // ms; a server cannot make a client wait longer

// ShortestInterval is the heartbeat interval of a shim with few open streams. With more streams, the interval grows
// to as much as 1 s, so use the one that [Follow] reports.
const ShortestInterval = 100 * time.Millisecond

const longestInterval = time.Second

// heartbeatInterval keeps a shim at 1,000 heartbeats a second for as long as it can. Clients also take the interval as a
// measure of their number.
func heartbeatInterval(listeners int) time.Duration {
	const perListener = time.Millisecond
	for _, interval := range []time.Duration{ShortestInterval, 200 * time.Millisecond, 500 * time.Millisecond} {
		if time.Duration(listeners)*perListener <= interval {
			return interval
		}
	}
	return longestInterval
}
