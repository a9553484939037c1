package scenario

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
)

// FromSeed returns the scenario that a seed draws, for [Run] and [Once]. It brings its own deployment,
// which replaces TLS, Auth and Topology of the [Options]. See docs/search.md.
func FromSeed(seed uint) Scenario { return fromPlan(seed, draw.From(seed)) }

func fromPlan(seed uint, plan draw.Plan) Scenario {
	sc := Scenario{
		Name: fmt.Sprint("seed-", seed), About: plan.String(), plan: &plan, seed: seed,
		Members: plan.Members, Hits: HitsFollower, Act: drawnFaults(plan), After: 3*time.Second + timeForDistance(plan),
		ShimFlags: []string{"--drain-time", "1h"}, // A drain lasts until it is healed.
		Grey:      !canFailOver(plan), Calm: needsNoFailover(plan),
	}
	if plan.Shims {
		sc.Shims = all
	}
	if plan.TargetLeads {
		sc.Hits, sc.WritesWait = HitsLeader, plan.Faults[0].Kind == draw.Stall
	}
	if plan.Entry == draw.Gateway || plan.Entry == draw.GRPCGateway {
		sc.Gateway, sc.GRPC = sc.firstMember(), plan.Entry == draw.GRPCGateway
	}
	return sc
}

// timeForDistance lets a distant client connect, log in and resume its watches, or get a contended lock.
func timeForDistance(p draw.Plan) time.Duration {
	if p.RTT > draw.MaxNearRTT {
		return 20 * p.RTT
	}
	return 0
}

// canFailOver reports whether one member fails and nothing hinders a move to another.
func canFailOver(p draw.Plan) bool {
	kind := p.Faults[0].Kind
	oneFails := p.Members > 1 && len(p.Faults) == 1 && (kind == draw.Stall || kind == draw.Partition)
	// Behind the relay, clientv3 itself resumes the watches: one per round trip, and each backlog in one message.
	hardResume := p.Entry == draw.Gateway && (p.App.Watches > 10 || p.App.MaxReceive > 0)
	return oneFails && !hardResume && p.Obstacle == draw.NoObstacle && !p.Compacted && p.RTT <= draw.MaxNearRTT
}

// callsCanFailOver reports whether one member is partitioned, and nothing hinders a connection to another.
func callsCanFailOver(p draw.Plan) bool {
	return len(p.Faults) == 1 && p.Faults[0].Kind == draw.Partition && !p.Obstacle.PreventsConnections() && p.RTT <= draw.MaxNearRTT
}

func needsNoFailover(p draw.Plan) bool {
	harmless := []draw.Kind{draw.LeaderMove, draw.StallAll, draw.UsersChange, draw.PasswordReset}
	return !slices.ContainsFunc(p.Faults, func(f draw.Fault) bool { return !slices.Contains(harmless, f.Kind) })
}

// deployment returns the options with what the scenario's seed has drawn, if it has one.
func (sc Scenario) deployment(o Options) Options {
	if p := sc.plan; p != nil {
		o.TLS, o.Auth, o.Topology = p.TLS, p.Auth, p.Topology
		o.StandardPorts = true // Otherwise the advertised URLs would bypass the faults.
	}
	return o
}
