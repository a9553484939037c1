package forward

import (
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestEachConnectionWithManyCallsIsReportedOnceAMinute(t *testing.T) {
	playWatches(t, nil, func(s *watchStory) {
		expect := func(when string, leaked int32, want int) {
			s.Helper()
			s.client.calls.add(pb.Lease_LeaseKeepAlive_FullMethodName, leaked)
			s.halfClose()
			if got := strings.Count(s.log.String(), " watch_streams=1 "); got != want {
				s.Errorf("%s: %d warnings, want %d:\n%s", when, got, want, &s.log)
			}
		}
		expect("below the threshold", manyCalls-2, 0)
		expect("at the threshold", 1, 1)
		expect("at the next call", 1, 1)
		time.Sleep(time.Minute)
		expect("a minute later", 0, 2)
		s.reconnect()
		expect("on another connection", manyCalls, 3)
	})
}
