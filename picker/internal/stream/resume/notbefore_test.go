package resume

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// replyAt has the member reply to a progress request, and returns when the request is repeated, or zero.
func (w *world) replyAt(revision int64) time.Duration {
	p, reply := w.paths[0], &pb.WatchResponse{Header: header(revision), WatchId: noWatch}
	p.OnResponse(reply)
	w.deliver()
	if pause, repeats := p.RetryInterval(reply); repeats {
		return pause
	}
	return 0
}

func TestProgressRequestIsRepeatedUntilItReachesWhatTheClientHasSeen(t *testing.T) {
	const quick, slow = quickRepeat, catchUpInterval
	for name, tt := range map[string]struct {
		replies, notified []int64
		pauses            []time.Duration
	}{
		"a member that is current":    {[]int64{9}, []int64{9}, []time.Duration{0}},
		"one that lags for a moment":  {[]int64{6, 9}, []int64{9}, []time.Duration{quick, 0}},
		"one that stalls":             {[]int64{5, 5, 5, 5, 9}, []int64{5, 9}, []time.Duration{quick, slow, slow, slow, 0}},
		"one that catches up in part": {[]int64{6, 6, 7, 9}, []int64{6, 7, 9}, []time.Duration{quick, slow, slow, 0}},
	} {
		w, watch := quietWorld()
		w.session.NotBefore(9)
		w.client.requestProgress()
		var pauses []time.Duration
		for i, revision := range tt.replies {
			if requests := w.paths[0].TakeRequests(); len(requests) != 1 {
				t.Errorf("%s: reply %d is for %d requests, want one", name, i, len(requests))
			}
			pauses = append(pauses, w.replyAt(revision))
			w.paths[0].Tick(w.now, 0)
		}
		if !slices.Equal(watch.progress, tt.notified) || !slices.Equal(pauses, tt.pauses) {
			t.Errorf("%s: got the notifications %v and the pauses %v, want %v and %v", name, watch.progress, pauses, tt.notified, tt.pauses)
		}
	}
}

func TestRapidProgressRequestsGetNotificationsFromALaggingMember(t *testing.T) {
	w, watch := quietWorld()
	w.session.NotBefore(9)
	for range 4 {
		w.client.requestProgress()
		w.replyAt(6)
	}
	if len(watch.progress) != 2 {
		t.Errorf("got the notifications %v, want one for every second request", watch.progress)
	}
}
