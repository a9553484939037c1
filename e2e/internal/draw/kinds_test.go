package draw

import (
	"slices"
	"testing"
)

func TestSeedsDrawEachKindAndNoOther(t *testing.T) {
	drawn := map[Kind]bool{}
	for i := range uint(1000) {
		for _, kind := range Simulated(firstScaledSeed + i).Kinds() {
			drawn[kind] = true
			if !slices.Contains(Kinds, kind) {
				t.Fatalf("Kinds lacks %q, so no report would show it", kind)
			}
		}
	}
	for _, kind := range Kinds {
		if !drawn[kind] {
			t.Errorf("no seed draws %q", kind)
		}
	}
}
