package draw

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestRealProcessesDrawNothingOfTheSimulation(t *testing.T) {
	for seed := range uint(300) {
		if p := From(seed); !reflect.ValueOf(p.Simulation).IsZero() || p.Rest() > 0 || p.RTT > MaxNearRTT {
			t.Fatalf("seed %d draws %v", seed, p)
		}
	}
}

func TestThreeHundredSimulatedSeedsDrawEverything(t *testing.T) {
	var all strings.Builder
	for seed := range uint(300) {
		fmt.Fprintln(&all, Simulated(seed))
	}
	for _, want := range []string{
		"cluster of 5", "JWT", "600 ms", "lags", "a rest of 20s", "a rest of 5m30s", "(at rest)", "burst", "nobody writes", "automatic compaction",
		string(Snapshot), string(RestartAndLead), string(RollingRestart), string(Replacement),
		string(UsersChange), string(PasswordReset), string(NATForgets), string(GatewayRestart),
	} {
		if !strings.Contains(all.String(), want) {
			t.Errorf("no seed draws %q", want)
		}
	}
}

func TestSimulatedPlansArePlayable(t *testing.T) {
	for seed := range uint(1000) {
		p := Simulated(seed)
		last := slices.IndexFunc(p.Faults, func(f Fault) bool { return f.Kind.isLast() })
		for flaw, found := range map[string]bool{
			"another plan each time":          Simulated(seed).String() != p.String(),
			"too long a rest":                 p.Rest() > maxRest,
			"a fault after the last":          last >= 0 && last < len(p.Faults)-1,
			"a fault as long as the deadline": slices.ContainsFunc(p.Faults, func(f Fault) bool { return f.For == p.App.Deadline }),
			"a missing follower":              p.Members == 1 && (p.Lag > 0 || p.Has(Snapshot, RestartAndLead, RollingRestart, Replacement)),
			"users without passwords":         !p.Auth && (p.JWT || p.Has(UsersChange, PasswordReset)),
			"a restart of a missing gateway":  p.Has(GatewayRestart) && p.Entry != Gateway && p.Entry != GRPCGateway,
		} {
			if found {
				t.Fatalf("seed %d has %s: %v", seed, flaw, p)
			}
		}
	}
}
