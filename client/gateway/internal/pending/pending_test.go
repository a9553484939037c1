package pending

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestStopWaitsForAPreparationUnlessItIsCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const preparation = 500 * time.Millisecond
		w, began := New(), time.Now()
		w.AtStop(func() { time.Sleep(preparation) })
		cancel := w.AtStop(func() { t.Error("a cancelled preparation has run") })
		cancel()
		w.Finish(t.Context())
		if took, want := time.Since(began), preparation+deliveryWait; took < want || took > want+pollInterval {
			t.Errorf("the stop took %v, want %v", took, want)
		}
	})
}
