package resume

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestFutureWatchIsFoundToHoldAQuietOne(t *testing.T) {
	for name, tt := range map[string]struct {
		reliable, future  bool
		compacted, blamed bool
	}{
		"progress replies advance the quiet watch": {reliable: true},
		"a future watch prevents them":             {reliable: true, future: true, compacted: true, blamed: true},
		"an old member would not give them anyway": {future: true, compacted: true},
	} {
		w := newWorld()
		current := w.paths[0]
		w.client.watch(&pb.WatchCreateRequest{Key: []byte("k"), RangeEnd: []byte("l")})
		if tt.future {
			w.client.watch(keyWatch(1000))
		}
		if tt.reliable {
			current.OnReliableVersion()
		}
		w.settle()
		w.put("x", "x", "x", "x")
		w.tick()
		w.settle()
		w.store.compacted = w.store.revision - 1
		next := w.open(0)
		w.settleOn(next)
		if compacted, blamed := next.HasCompactedWatch(), current.IsHeldByFutureWatch(); compacted != tt.compacted || blamed != tt.blamed {
			t.Errorf("%s: compacted is %v and held is %v, want %v and %v", name, compacted, blamed, tt.compacted, tt.blamed)
		}
	}
}
