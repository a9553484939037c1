package resume

import "testing"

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

func TestRewoundWatchReportsItsProgressOnlyInAHigherTerm(t *testing.T) {
	w, _ := quietWorld()
	w.put("k")
	w.store.revision += 5
	w.put("x")
	w.tick()
	w.settle()
	s := w.session
	quiet := s.live()[0]

	s.Rewind()
	if got := s.progressOf(quiet); got != nil {
		t.Errorf("in the same term, as after a restore, the client is told to resume after %d", got.Header.Revision)
	}
	s.history.term++
	if got := s.progressOf(quiet).GetHeader().GetRevision(); got != w.store.revision {
		t.Errorf("in a higher term, as after a restart, the client is told to resume after %d, want %d", got, w.store.revision)
	}
}
