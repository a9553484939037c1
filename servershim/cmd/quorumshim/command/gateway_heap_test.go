package command

import (
	"runtime/debug"
	"testing"
)

func TestHeapIsTunedUnlessTheOperatorHasDoneSo(t *testing.T) {
	const operators = 77
	defer debug.SetGCPercent(debug.SetGCPercent(operators))
	for variable, want := range map[string]int{"GOGC": operators, "GOMEMLIMIT": operators, "UNRELATED": gcPercent} {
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
