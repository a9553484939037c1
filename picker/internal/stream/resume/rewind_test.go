package resume

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// rewoundWorld has a watch of the key k that was complete through 5, and has been rewound to 2. History is compacted at 5.
func rewoundWorld() (*world, *clientWatch) {
	w, watch := quietWorld()
	w.store.compacted = w.store.revision
	w.session.Rewind()
	return w, watch
}

// leaveToClient ends the session, and has the client resume its watches in one that knows the rewinds.
func (w *world) leaveToClient() {
	rewound := w.session.Rewound()
	w.session, w.paths = NewSession(), nil
	w.session.ContinueRewinds(func(r Resumption) int64 { return rewound[r] })
	w.open(0)
	w.client.reconnect()
	w.settle()
}

func TestWatchThatItsClientResumesSkipsWhatItHadPassedBeforeTheRewind(t *testing.T) {
	w, watch := rewoundWorld()
	w.leaveToClient()
	w.put("k")
	if watch.compacted || len(watch.events) != 1 {
		t.Errorf("compacted: %t, events: %v; want the one new event", watch.compacted, watch.events)
	}
}

func TestNoOtherWatchSkipsACompactionAfterARewind(t *testing.T) {
	for name, request := range map[string]*pb.WatchCreateRequest{
		"an earlier start": keyWatch(1),
		"another key":      {Key: []byte("x"), StartRevision: 2},
		"a range":          {Key: []byte("k"), RangeEnd: []byte("y"), StartRevision: 2},
	} {
		w, _ := rewoundWorld()
		w.leaveToClient()
		other := w.client.watch(request)
		if w.settle(); !other.compacted {
			t.Errorf("a watch with %s has skipped the compaction", name)
		}
	}
}

func TestKeyReadBridgesACompactionAfterALongRewind(t *testing.T) {
	w, watch := quietWorld()
	w.put("k")
	w.store.revision += 2 * maxKeyGap
	w.put("x")
	w.tick()
	w.settle()
	w.store.revision += 5
	w.store.compacted = w.store.revision
	w.rewinds = true
	w.failOver(0)
	if w.settle(); watch.compacted {
		t.Error("the watch has ended as compacted")
	}
}
