package healthsvc

import (
	"reflect"
	"testing"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quorumwise/quorumwise/membership"
)

func decodeFields(fields []byte) (membership.Report, time.Duration, bool) {
	resp := new(healthpb.HealthCheckResponse)
	resp.ProtoReflect().SetUnknown(fields)
	return decode(resp)
}

func TestHeartbeatCarriesCorruption(t *testing.T) {
	for _, corrupt := range []bool{false, true} {
		want := membership.Report{Member: 2, Alarms: []string{"CORRUPT"}, Corrupt: corrupt}
		if got, _, ok := decodeFields(appendUint(encode(want), fieldInterval, 100)); !ok || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func FuzzHeartbeat(f *testing.F) {
	valid := appendUint(encode(healthy.Report), fieldInterval, 100)
	f.Add(valid)
	f.Add(valid[:len(valid)/2])
	f.Add(appendUint(nil, fieldInterval, 1<<63))
	f.Fuzz(func(t *testing.T, fields []byte) {
		report, interval, ok := decodeFields(fields)
		if !ok {
			return
		}
		if interval <= 0 || interval > time.Minute {
			t.Errorf("interval %v", interval)
		}
		if again, _, ok := decodeFields(appendUint(encode(report), fieldInterval, 1)); !ok || !reflect.DeepEqual(again, report) {
			t.Errorf("%+v is decoded as %+v", report, again)
		}
	})
}
