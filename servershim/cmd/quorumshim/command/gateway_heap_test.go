package command

import (
	"math"
	"runtime/debug"
	"testing"
)

func TestHeapIsTunedUnlessTheOperatorHasDoneSo(t *testing.T) {
	const operators = 77
	defer debug.SetGCPercent(debug.SetGCPercent(operators))
	for variable, want := range map[string]int{"GOGC": operators, "GOMEMLIMIT": gcPercent, "UNRELATED": gcPercent} {
		t.Setenv("GOGC", "")
		t.Setenv("GOMEMLIMIT", "")
		t.Setenv(variable, "77")
		restore := tuneHeap()
		if got := debug.SetGCPercent(want); got != want {
			t.Errorf("with %s set: %d percent, want %d", variable, got, want)
		}
		restore()
	}
}

func TestBallastTakesNothingFromTheMemoryLimit(t *testing.T) {
	t.Setenv("GOGC", "")
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for given, want := range map[int64]int64{4 << 30: 4<<30 + ballastBytes, math.MaxInt64: math.MaxInt64} {
		debug.SetMemoryLimit(given)
		restore := tuneHeap()
		if got := debug.SetMemoryLimit(-1); got != want {
			t.Errorf("the limit %d has become %d, want %d", given, got, want)
		}
		restore()
	}
}
