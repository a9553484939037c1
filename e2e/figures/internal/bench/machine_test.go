package bench

import (
	"strings"
	"testing"
	"time"
)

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

func TestFleetLimitsHoldUnlessTheMachineIsSaturated(t *testing.T) {
	row := fleetRow{clients: 1, shims: 3, watch: true, maxCalls: 1, maxDelivery: time.Second}
	calm, busy := effort{elapsed: time.Second, machine: 0.5}, effort{elapsed: time.Second, machine: 0.95}
	for _, test := range []struct {
		name  string
		runs  []fleetRun
		cell  string
		fails bool
	}{
		{"slow", []fleetRun{{steady: calm, delivery: 2 * time.Second}}, "| 2.00 s |", true},
		{"saturated at rest", []fleetRun{{steady: busy, delivery: 2 * time.Second}}, "| saturated (2.00 s) |", false},
		{"saturated in the failover", []fleetRun{{steady: calm, failoverUse: 0.95, delivery: 2 * time.Second}}, "| saturated (2.00 s) |", false},
		{"calls before a saturated failover", []fleetRun{{steady: effort{elapsed: time.Second, requests: 2}, failoverUse: 0.95}}, "| 2.00 |", true},
		{"ejection in a saturated run", []fleetRun{{steady: busy, wrongEjections: 2}}, "| 0, saturated (2) |", false},
		{"ejection in the only calm run", []fleetRun{{steady: busy}, {steady: busy}, {steady: calm, wrongEjections: 1}}, "| 1 |\n", true},
	} {
		t.Run(test.name, func(t *testing.T) {
			var out strings.Builder
			if err := row.print(&out, test.runs); (err != nil) != test.fails || !strings.Contains(out.String(), test.cell) {
				t.Errorf("got %v and %q, want failure %v and %q", err, out.String(), test.fails, test.cell)
			}
		})
	}
}
