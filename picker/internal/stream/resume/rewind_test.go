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
