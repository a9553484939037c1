package scenario

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/prober"
)

// readyLag is how much later than a client the harness can notice that a restarted member serves.
const readyLag = time.Second

// judgeHabits applies the rules that only simulated seeds have. The play must have all records.
func (sc Scenario) judgeHabits(p load.Play, e exposure) []judge.Finding {
	p = without(p, func(r load.Record) bool { return habit.Adds(r.Worker) && failedOfGatewayRestart(r, e) })
	excepted := sc.exceptedLosses()
	if sc.plan.Has(draw.NATForgets) {
		excepted = append(excepted, judge.FailedLocks) // Its reference has no deadline, and waits for ever instead of failing.
	}
	if sc.Gateway != nil {
		// Behind a gateway it is the official client that resumes a watch, and that keeps a refusal from a slow reader.
		p = without(p, func(r load.Record) bool { return habit.Adds(r.Worker) && r.Err == habit.ClosedSilently })
	}
	return judge.Habits(p, truthOf(*sc.plan, p, e), excepted...)
}

// withoutHabits leaves the standard workload.
func withoutHabits(p load.Play) load.Play {
	return without(p, func(r load.Record) bool { return habit.Adds(r.Worker) })
}

func without(p load.Play, unwanted func(load.Record) bool) load.Play {
	apps := map[string][]load.Record{}
	for client, records := range p.Apps {
		apps[client] = slices.DeleteFunc(slices.Clone(records), unwanted)
	}
	p.Apps = apps
	return p
}

// failedOfGatewayRestart reports whether a call or stream ended because the gateway was gone, which no reference suffers.
// A write stays, because the judge must know who made a change that happened all the same.
func failedOfGatewayRestart(r load.Record, e exposure) bool {
	return r.Err != "" && r.What != load.Put && slices.ContainsFunc(e.incidents, func(i incident) bool {
		return i.kind == draw.GatewayRestart && r.Begin.Before(i.to.Add(reconnectTime)) && !r.End.Before(i.from)
	})
}

// truthOf says what the deployment and the faults of a seed really were.
func truthOf(plan draw.Plan, p load.Play, e exposure) habit.Truth {
	truth := habit.Truth{Members: plan.Members, RTT: plan.RTT, Warnings: justifiedWarnings(plan)}
	for _, i := range e.incidents {
		disturbed := habit.Period{From: i.from, To: i.to}
		// A connection that cannot be made again stays lost, and one that a NAT has forgotten fails only when it is used.
		if plan.Obstacle.PreventsConnections() || i.kind == draw.NATForgets {
			disturbed.To = p.Ended
		}
		truth.Disturbed = append(truth.Disturbed, disturbed)
		if plan.Members == 1 && i.kind == draw.Restart {
			truth.Unconnected = append(truth.Unconnected, disturbed)
		}
		truth.Impaired = append(truth.Impaired, impairments(i, p)...)
	}
	return truth
}

func impairments(i incident, p load.Play) (all []habit.Impairment) {
	members, period := i.members, habit.Period{From: i.from, To: i.to}
	switch i.kind {
	case draw.Stall, draw.StallInTurn, draw.Partition, draw.Snapshot:
	case draw.StallAll, draw.NetworkGone:
		members = []uint64{habit.AllMembers}
	case draw.Restart:
		period.To = i.to.Add(-readyLag)
	case draw.Replacement:
		period = habit.Period{From: i.to, To: p.Ended.Add(time.Hour)} // It is gone for good.
	default:
		return nil
	}
	for _, member := range members {
		all = append(all, habit.Impairment{Member: member, Period: period})
	}
	return all
}

func justifiedWarnings(plan draw.Plan) (causes []prober.Cause) {
	if plan.Members == 1 {
		causes = append(causes, "single_member", "single_endpoint")
	}
	if plan.Obstacle.PreventsConnections() {
		causes = append(causes, "discovery_failed", "cannot_connect", "members_unreachable")
	}
	if neverConnects(plan) {
		causes = append(causes, prober.CauseChecksFail)
	}
	if plan.Has(draw.Replacement) {
		causes = append(causes, prober.CauseLeaderNotListed) // The new member is among no client's endpoints.
	}
	return causes
}

// neverConnects reports whether the client that is asked for its health first connects when that has become impossible.
// With dial options, gRPC connects only for a login, a call or a question.
func neverConnects(plan draw.Plan) bool {
	connectsLate := plan.Habits.Health.Idle && plan.Entry == draw.DialOptions && !plan.Auth
	return connectsLate && plan.Obstacle.PreventsConnections()
}
