package twin

import (
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"

	"github.com/quorumwise/quorumwise/e2e/internal/wire"
)

func TestWhatCountsAsADifference(t *testing.T) {
	const ms = time.Millisecond
	responded := func(method subject, revision int64, took time.Duration) observation {
		return observation{subject: method, text: textOf(&pb.PutResponse{Header: &pb.ResponseHeader{MemberId: 5, Revision: revision}}), took: took}
	}
	put := func(revision int64, took time.Duration) observation {
		return responded(pb.KV_Put_FullMethodName, revision, took)
	}
	renewal := func(revision int64) observation {
		return responded(pb.Lease_LeaseKeepAlive_FullMethodName, revision, 0)
	}
	creation := func(isSecondOfMany bool, took time.Duration) observation {
		return observation{subject: watchCreation, isSecondOfMany: isSecondOfMany, took: took}
	}
	failed := func(code codes.Code) observation { return observation{subject: pb.KV_Put_FullMethodName, code: code} }
	noLeader := observation{subject: pb.KV_Put_FullMethodName, code: codes.Unavailable, isInOutage: true}
	type transcript = []observation
	for name, tt := range map[string]struct {
		direct, ours transcript
		want         string // It is empty if the two count as equal.
	}{
		"a check before one write":     {transcript{put(2, ms), put(3, ms)}, transcript{put(2, 5*ms), put(3, ms)}, ""},
		"a slow call":                  {transcript{put(2, ms)}, transcript{put(2, 10*ms)}, "step 0 is too slow"},
		"all calls a little slow":      {transcript{put(2, ms), put(3, ms)}, transcript{put(2, 5*ms), put(3, 5*ms)}, "the program is too slow"},
		"a watch behind a probe":       {transcript{creation(true, 0)}, transcript{creation(true, 7*ms)}, ""},
		"a watch that is slower still": {transcript{creation(true, 0)}, transcript{creation(true, 8*ms)}, "step 0 is too slow"},
		"a slow watch without a probe": {transcript{creation(false, 0)}, transcript{creation(false, 7*ms)}, "step 0 is too slow"},
		"an older write":               {transcript{put(3, 0)}, transcript{put(2, 0)}, "step 0 differs"},
		"an older renewal":             {transcript{renewal(3)}, transcript{renewal(2)}, ""},
		"a newer renewal":              {transcript{renewal(3)}, transcript{renewal(4)}, "step 0 differs"},
		"a missing response":           {transcript{put(2, 0), put(3, 0)}, transcript{put(2, 0)}, "step 0 differs"},
		"access that etcd denies":      {transcript{failed(codes.PermissionDenied)}, transcript{put(2, 0)}, "step 0 differs"},
		"a failure of ours":            {transcript{put(2, 0)}, transcript{failed(codes.Unavailable)}, "step 0 differs"},
		"a failure of etcd":            {transcript{failed(codes.Unavailable)}, transcript{put(2, 0)}, ""},
		"a success without a leader":   {transcript{noLeader}, transcript{put(2, 0)}, "step 0 differs"},
		"a hang after etcd has failed": {transcript{failed(codes.Unavailable)}, transcript{put(2, 0), {hangs: true}}, "hangs"},
	} {
		got := compare(plan{habits: wire.Habits{API: wire.GRPC}, steps: []step{{}}}, tt.direct, tt.ours).difference
		if (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestOnlyOneImmediateRepetitionOfAProgressReplyIsMerged(t *testing.T) {
	response := func(watchID, revision int64, at time.Duration) delivery {
		return delivery{message: &pb.WatchResponse{Header: &pb.ResponseHeader{Revision: revision}, WatchId: watchID}, at: time.Time{}.Add(at)}
	}
	reply := response(-1, 5, 0)
	for name, tt := range map[string]struct {
		deliveries []delivery
		want       int
	}{
		"twice":                    {[]delivery{reply, reply}, 1},
		"three times":              {[]delivery{reply, reply, reply}, 2},
		"another revision":         {[]delivery{reply, response(-1, 6, 0)}, 2},
		"for the next request":     {[]delivery{reply, response(-1, 5, quietTime)}, 2},
		"notifications of a watch": {[]delivery{response(0, 5, 0), response(0, 5, 0)}, 2},
	} {
		merged := mergeRepeatedReplies(tt.deliveries)
		if isMerged := tt.want < len(tt.deliveries); len(merged) != tt.want || merged[0].isTwice != isMerged {
			t.Errorf("%s: got %v, want %d deliveries", name, merged, tt.want)
		}
	}
}
