package bench

import "testing"

func TestMachineUseCountsAllButIdleTime(t *testing.T) {
	before := parseMachineTicks("cpu  100 100 100 100 100 100 100 100 0 0\ncpu0 1 1 1 1 1 1 1 1 0 0\n")
	after := parseMachineTicks("cpu  130 120 110 115 110 105 105 105 30 0\ncpu0 2 2 2 2 2 2 2 2 0 0\n")
	if got := after.useSince(before); got != 0.75 {
		t.Errorf("use = %v, want 75 %%", got)
	}
}

func TestUnknownMachineUseIsNotSaturated(t *testing.T) {
	if use := parseMachineTicks("").useSince(machineTicks{}); use.saturated() || use.String() != "-" {
		t.Errorf("use = %v, want it unknown", use)
	}
}
