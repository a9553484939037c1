package healthsvc

import (
	"reflect"
	"testing"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quorumwise/quorumwise/membership"
)

func roundTrip(r membership.Report, interval time.Duration) (membership.Report, time.Duration, bool) {
	resp := new(healthpb.HealthCheckResponse)
	resp.ProtoReflect().SetUnknown(appendInterval(encode(r), interval))
	return decode(resp)
}

func TestHeartbeatCarriesEachFlag(t *testing.T) {
	for _, want := range []membership.Report{{}, {Learner: true}, {Draining: true}, {Corrupt: true}, {Answers: true}} {
		if got, _, ok := roundTrip(want, time.Second); !ok || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestHeartbeatOutlastsAReasonThatIsNotUTF8(t *testing.T) {
	if got, _, ok := roundTrip(membership.Report{Reason: "a\xff"}, time.Second); !ok || got.Reason != "a?" {
		t.Errorf("got %+v, and a heartbeat: %v", got, ok)
	}
}

func TestShimCannotAnnounceAnIntervalAboveAMinute(t *testing.T) {
	if _, interval, _ := roundTrip(membership.Report{}, time.Hour); interval != time.Minute {
		t.Errorf("got %v", interval)
	}
}
