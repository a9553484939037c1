package healthsvc

import (
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/quorumwise/quorumwise/membership"
)

// The fields of a heartbeat, as in the package's documentation.
const (
	fieldCluster protowire.Number = 1001 + iota
	fieldMember
	fieldLeader
	fieldTerm
	fieldLearner
	fieldDraining
	fieldAlarms
	fieldReason
	fieldInterval
	fieldCorrupt
)

// encode returns the fields of a heartbeat, but for the interval.
func encode(r membership.Report) []byte {
	var b []byte
	for i, id := range []membership.ID{r.Cluster, r.Member, r.Leader} {
		b = protowire.AppendTag(b, fieldCluster+protowire.Number(i), protowire.Fixed64Type)
		b = protowire.AppendFixed64(b, uint64(id))
	}
	b = appendUint(b, fieldTerm, r.Term)
	b = appendUint(b, fieldLearner, protowire.EncodeBool(r.Learner))
	b = appendUint(b, fieldDraining, protowire.EncodeBool(r.Draining))
	b = appendUint(b, fieldCorrupt, protowire.EncodeBool(r.Corrupt))
	for _, alarm := range r.Alarms {
		b = appendText(b, fieldAlarms, alarm)
	}
	return appendText(b, fieldReason, r.Reason)
}

func appendUint(b []byte, field protowire.Number, v uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), v)
}

func appendText(b []byte, field protowire.Number, s string) []byte {
	return protowire.AppendString(protowire.AppendTag(b, field, protowire.BytesType), s)
}

// decode reads a heartbeat. It reports false for an answer that is none.
func decode(resp *healthpb.HealthCheckResponse) (r membership.Report, interval time.Duration, ok bool) {
	r.Quorum = resp.GetStatus() == healthpb.HealthCheckResponse_SERVING
	for b := []byte(resp.ProtoReflect().GetUnknown()); len(b) > 0; {
		field, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return r, 0, false
		}
		b = b[n:]
		var number uint64
		var text []byte
		switch kind {
		case protowire.Fixed64Type:
			number, n = protowire.ConsumeFixed64(b)
		case protowire.VarintType:
			number, n = protowire.ConsumeVarint(b)
		case protowire.BytesType:
			text, n = protowire.ConsumeBytes(b)
		default:
			n = protowire.ConsumeFieldValue(field, kind, b)
		}
		if n < 0 {
			return r, 0, false
		}
		b = b[n:]
		switch field {
		case fieldCluster:
			r.Cluster = membership.ID(number)
		case fieldMember:
			r.Member = membership.ID(number)
		case fieldLeader:
			r.Leader = membership.ID(number)
		case fieldTerm:
			r.Term = number
		case fieldLearner:
			r.Learner = number != 0
		case fieldDraining:
			r.Draining = number != 0
		case fieldCorrupt:
			r.Corrupt = number != 0
		case fieldAlarms:
			r.Alarms = append(r.Alarms, string(text))
		case fieldReason:
			r.Reason = string(text)
		case fieldInterval:
			interval = time.Duration(min(number, maxInterval)) * time.Millisecond
		}
	}
	return r, interval, interval > 0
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
