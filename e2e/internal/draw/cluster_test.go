package draw

import "testing"

func TestEachClusterFaultIsDrawnAloneForLibraryAndGateway(t *testing.T) {
	for _, kind := range []Kind{FullDatabase, CorruptAlarm, SlowDisks, QuorumLost} {
		seeds := map[Entry][]uint{}
		for seed := range uint(1500) {
			p := Simulated(seed)
			if !p.Has(kind) {
				continue
			}
			if len(p.Faults) != 1 {
				t.Fatalf("seed %d has further faults: %v", seed, p)
			}
			seeds[p.Entry] = append(seeds[p.Entry], seed)
		}
		t.Logf("%s: %v", kind, seeds)
		if len(seeds[New]) == 0 || len(seeds[GRPCGateway]) == 0 {
			t.Errorf("%q is not drawn for both", kind)
		}
	}
}
