package draw

import (
	"slices"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

func TestSimulatedSeedsDrawTheTimersOfInstallers(t *testing.T) {
	const seeds = 300
	drawn := map[habit.Timers]int{}
	for seed := range uint(seeds) {
		drawn[Simulated(seed).Timers]++
	}
	for _, heartbeat := range []time.Duration{250 * ms, 500 * ms, 1000 * ms} {
		if want := (habit.Timers{ElectionTimeout: 5 * time.Second, HeartbeatInterval: heartbeat}); drawn[want] == 0 {
			t.Errorf("no seed draws %+v", want)
		}
	}
	if defaults := drawn[habit.Timers{}]; defaults < seeds*3/4 {
		t.Errorf("%d of %d seeds keep etcd's defaults, want at least three quarters", defaults, seeds)
	}
}

func TestFaultsAndLeasesScaleWithTheElectionTimeout(t *testing.T) {
	plan := func(ttl, stall, partition time.Duration) Plan {
		return Plan{
			App:    load.Profile{TTL: ttl, Deadline: time.Second},
			Faults: []Fault{{Kind: Stall, For: stall}, {Kind: Partition, For: partition}, {Kind: GatewayRestart, For: 300 * ms}},
		}
	}
	for seed := range uint(50) {
		got, want := plan(5*time.Second, 600*ms, longFault), plan(5*time.Second, 600*ms, longFault)
		if got.drawTimers(seed); !got.Timers.AreDefault() {
			want = plan(25*time.Second, 3*time.Second, maxScaledFault)
		}
		if got.App != want.App || !slices.Equal(got.Faults, want.Faults) {
			t.Errorf("%+v: got %+v and %v, want %+v and %v", got.Timers, got.App, got.Faults, want.App, want.Faults)
		}
	}
}

func TestASeedOfTheFirstTierHasASlowElection(t *testing.T) {
	if p := Simulated(13491); p.Timers.AreDefault() || !p.TargetLeads || !p.Has(Partition) {
		t.Errorf("choose another seed here and in .ci/steps/simulation, because this one draws: %v", p)
	}
}
