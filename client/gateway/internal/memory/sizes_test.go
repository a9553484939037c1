package memory

import (
	"testing"
	"testing/synctest"
	"time"
)

// expect returns the size that a list is told, and how long it has waited for that.
func expect(t *testing.T, s *Sizes, id ListID) (bytes int, waited time.Duration) {
	began := time.Now()
	bytes, err := s.Expect(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	return bytes, time.Since(began)
}

func TestListWaitsOnlyBrieflyBehindEqualOnesThatHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Sizes
		for range maxProbes {
			expect(t, &s, 1)
		}
		if _, waited := expect(t, &s, 2); waited != 0 {
			t.Errorf("another list has waited %v", waited)
		}
		if _, waited := expect(t, &s, 1); waited != maxProbeWait {
			t.Errorf("an equal list has waited %v", waited)
		}
	})
}

func TestSizeIsForgottenWhenItIsOldOrHasChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Sizes
		s.Note(1, 1<<20)
		s.Note(2, 1<<20)
		s.Note(2, 100)
		if large, _ := expect(t, &s, 1); large != 1<<20 {
			t.Errorf("a large list is expected to have %d bytes", large)
		}
		if shrunk, _ := expect(t, &s, 2); shrunk != 100 {
			t.Errorf("a list that has shrunk is expected to have %d bytes", shrunk)
		}
		time.Sleep(sizeLifetime)
		if old, _ := expect(t, &s, 1); old != 0 {
			t.Errorf("after its lifetime, a list is expected to have %d bytes", old)
		}
	})
}

func TestSizesAreBounded(t *testing.T) {
	var s Sizes
	for id := range ListID(3 * maxSizes) {
		expect(t, &s, id)
		s.Note(id, 1<<20)
	}
	if len(s.known) > maxSizes || len(s.probes) > 0 {
		t.Errorf("%d sizes and %d probes are kept", len(s.known), len(s.probes))
	}
}
