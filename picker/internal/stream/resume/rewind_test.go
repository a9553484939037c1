package resume

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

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

// The client would resume from there by itself. An older revision only costs a scan of the history, and may be compacted.
func TestRewindStopsAtTheProgressThatTheClientHasAskedFor(t *testing.T) {
	for name, tell := range map[string]func(*world){
		"a notification": func(w *world) { w.paths[0].notify() },
		"a reply":        func(w *world) { w.client.requestProgress() },
	} {
		w := newWorld()
		w.client.watch(&pb.WatchCreateRequest{Key: []byte("k"), ProgressNotify: true})
		w.paths[0].OnReliableVersion()
		w.settle()
		w.put("k", "x", "x")
		w.settle()
		tell(w)
		w.settle()
		told := w.store.revision
		w.put("x", "x")
		w.tick()
		w.settle()
		w.session.Rewind()
		if got := w.session.live()[0].start(); got != told {
			t.Errorf("%s: the watch resumes from %d, want %d", name, got, told)
		}
	}
}

// A restored cluster can be in any term.
func TestRewoundWatchReportsNoEarlierProgress(t *testing.T) {
	w, _ := quietWorld()
	w.put("k")
	w.store.revision += 5
	w.put("x")
	w.tick()
	w.settle()
	s := w.session
	quiet := s.live()[0]
	if got := s.progressOf(quiet).GetHeader().GetRevision(); got != w.store.revision {
		t.Fatalf("before the rewind, the client is told to resume after %d, want %d", got, w.store.revision)
	}

	s.Rewind()
	s.history.term++
	if got := s.progressOf(quiet); got != nil {
		t.Errorf("the client is told to resume after %d", got.Header.Revision)
	}
}
