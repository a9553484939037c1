package inflight

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestHighWaterOutlastsARestoreUntilItHasEndedAWatch(t *testing.T) {
	var h HighWater
	now := time.Now()
	expectAfter := func(wait time.Duration, header *pb.ResponseHeader, want int64, why string) {
		t.Helper()
		now = now.Add(wait)
		h.Observe(now, header)
		if got := h.Mark(now).Revision; got != want {
			t.Errorf("the mark is %d, want %d: %s", got, want, why)
		}
	}
	restored := &pb.ResponseHeader{MemberId: 1, Revision: 5}
	expectAfter(0, &pb.ResponseHeader{MemberId: 1, Revision: 50}, 50, "a member has shown it")
	expectAfter(0, &pb.ResponseHeader{Revision: 90}, 50, "grpc-proxy has made up a header")
	expectAfter(time.Hour, restored, 50, "no watch has resumed yet")
	h.NoteUndone(now)
	expectAfter(undoneMarkLifetime-time.Second, restored, 50, "other watches may still resume")
	h.NoteUndone(now)
	expectAfter(time.Second, restored, 5, "only the first watch starts the lifetime")
	expectAfter(time.Hour, nil, 5, "the new mark has ended no watch")
}
