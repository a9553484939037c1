package scenario

import (
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
)

// FromSeed generates a scenario with a pseudo-random deployment, workload and sequence of faults, for [Run] and [Once].
// Its result is about the guarantees alone, whatever the official client does.
// [Scenario.About] describes what was chosen. The deployment overrides TLS, Auth and Topology of the [Options].
func FromSeed(seed uint) Scenario { return fromPlan(seed, draw.From(seed)) }

func fromPlan(seed uint, plan draw.Plan) Scenario {
	sc := Scenario{
		Name: fmt.Sprint("seed-", seed), About: plan.String(), plan: &plan, seed: seed, life: plan.Life,
		Members: plan.Members, Hits: HitsFollower, Act: drawnFaults(plan),
		After:     3*time.Second + plan.Timers.ExtraElectionTime() + timeForDistance(plan) + timeForScale(plan),
		ShimFlags: []string{"--drain-time", "1h"}, // A drain lasts until it is healed.
	}
	if plan.Shims {
		sc.Shims = all
	}
	if plan.Has(draw.SlowDisks) {
		sc.Needs = SlowDisks
	}
	if plan.TargetLeads {
		sc.Hits = HitsLeader
	}
	if plan.Entry == draw.Gateway || plan.Entry == draw.GRPCGateway {
		sc.Gateway, sc.GRPC = sc.firstMember(), plan.Entry == draw.GRPCGateway
	}
	return sc
}

// timeForDistance lets a distant client connect, log in and resume its watches, or get a contended lock.
func timeForDistance(p draw.Plan) time.Duration {
	if p.IsDistant() {
		return 20 * p.Trip()
	}
	return 0
}

// deployment returns the options with what the scenario's seed has drawn, if it has one.
func (sc Scenario) deployment(o Options) Options {
	if p := sc.plan; p != nil {
		o.TLS, o.Auth, o.Topology = p.TLS, p.Auth, p.Topology
		o.StandardPorts = true // Otherwise the advertised URLs would bypass the faults.
	}
	return o
}
