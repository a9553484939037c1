package healthsvc

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/metadata"
)

func TestAskReturnsThePublishedState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := healthy
		want.Draining, want.Corrupt, want.Learner, want.Reason = true, true, true, "draining"
		want.DiskLatency, want.LeaderMoved = 1500*time.Microsecond, time.Now().Add(-time.Minute)
		want.Warnings = []Warning{{CauseNoLogin, "no login", "give --user"}, {CauseNoTLS, "plain text", "a|b"}}
		srv := NewServer()
		srv.Publish(want)
		got, err := Ask(t.Context(), serve(t, srv))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v\nwant %+v", got, err, want)
		}
	})
}

func FuzzHeaders(f *testing.F) {
	for _, seed := range []string{"", "1", "-1", "ff", "9223372036854775807", "99999999999999999999", "a|b|c|d", "\xff\n"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, value string) {
		md := metadata.MD{}
		for _, key := range []string{headerCluster, headerMember, headerLeader, headerTerm, headerReason, headerAge, headerRoundTrip,
			headerSince, headerDraining, headerLearner, headerCorrupt, headerDiskLatency, headerLeaderMoved, headerWarning} {
			md.Set(key, value)
		}
		now := time.Unix(1e9, 0)
		s := parseState(nil, md, now)
		if s.RoundTrip < 0 || s.DiskLatency < 0 || s.Checked.After(now) || s.LeaderMoved.After(now) {
			t.Fatalf("%q overflows: %+v", value, s)
		}
		sent := s.headers(now)
		if again := parseState(nil, sent, now); !reflect.DeepEqual(again.headers(now), sent) {
			t.Errorf("%v is parsed as %+v", sent, again)
		}
	})
}
