package twin

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

func TestOnlySmallMessagesThatWaitHaveACost(t *testing.T) {
	const ofOneEvent = 249 // Its frame has 7 bytes.
	for name, tt := range map[string]struct {
		events int
		gap    time.Duration
		want   int
	}{
		"a burst":               {1, 0, 2 * 9 * ofOneEvent},
		"at the reader's pace":  {1, timePerEvent, 0},
		"a burst of large ones": {200, 0, 0},
	} {
		var stream []delivery
		for i := range time.Duration(10) {
			stream = append(stream, delivery{message: &pb.WatchResponse{Events: slices.Repeat([]*mvccpb.Event{{}}, tt.events)}, at: time.Unix(0, 0).Add(i * tt.gap)})
		}
		if got := peakFrameCost([][]delivery{stream, stream}); got != tt.want {
			t.Errorf("%s: two streams cost %d, want %d", name, got, tt.want)
		}
	}
}
