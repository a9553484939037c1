package draw

import "testing"

func TestEachPathFaultIsDrawnAloneAtBothRolesWithLargeReads(t *testing.T) {
	type variant struct {
		kind        Kind
		targetLeads bool
	}
	drawn := map[variant]bool{}
	for seed := range uint(1000) {
		p := Simulated(seed)
		hasFault := p.Has(NarrowLink, LargePacketsLost)
		if hasFault != (p.Habits.LargeReadSize > 0) {
			t.Fatalf("seed %d has only one of a path fault and large reads: %v", seed, p)
		}
		if !hasFault {
			continue
		}
		if len(p.Faults) != 1 || p.Faults[0].For != pathFaultLength {
			t.Fatalf("seed %d: want one fault of %v, got %v", seed, pathFaultLength, p)
		}
		drawn[variant{p.Faults[0].Kind, p.TargetLeads}] = true
	}
	if len(drawn) != 4 {
		t.Errorf("got %v, want each fault at the leader and at a follower", drawn)
	}
}
