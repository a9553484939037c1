package verdict

import (
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// readyLag is how much later than a client the harness can notice that a restarted member serves.
const readyLag = time.Second

// truth says what the deployment and the faults of a seed really were.
func (t trial) truth() habit.Truth {
	plan, p := t.Plan, t.play
	truth := habit.Truth{
		Members: plan.Members, RTT: plan.Trip(), Timers: plan.Timers, Warnings: JustifiedWarnings(plan),
	}
	for _, i := range t.Incidents {
		disturbed := i.Period
		// A connection that cannot be made again stays lost, and one that a NAT has forgotten fails only when it is used.
		if plan.Obstacle.PreventsConnections() || i.Kind == draw.NATForgets {
			disturbed.To = p.Ended
		}
		truth.Disturbed = append(truth.Disturbed, disturbed)
		truth.Impaired = append(truth.Impaired, impairments(i, plan, p)...)
	}
	return truth
}

func impairments(i Incident, plan draw.Plan, p load.Play) (all []habit.Impairment) {
	members, period := i.Members, i.Period
	switch i.Kind {
	case draw.Stall, draw.StallInTurn, draw.Partition, draw.Snapshot, draw.TargetRepliesLost:
	case draw.StallAll, draw.NetworkGone, draw.AllRepliesLost:
		members = []uint64{habit.AllMembers}
	case draw.Outage:
		members = []uint64{habit.AllMembers}
		period.To = i.To.Add(-plan.Timers.Scale(2*time.Second) - readyLag) // Its end includes an election.
	case draw.Restart:
		period.To = i.To.Add(-readyLag)
	case draw.Replacement:
		period = habit.Period{From: i.To, To: p.Ended.Add(time.Hour)} // It is gone for good.
	default:
		return nil
	}
	for _, member := range members {
		all = append(all, habit.Impairment{Member: member, Period: period})
	}
	return all
}

// connectsLate reports whether the client that is asked for its health first connects when the RTT and the obstacle apply.
// With dial options, gRPC connects only for a login, a call or a question.
func connectsLate(plan draw.Plan) bool {
	return plan.Habits.Health.Idle && plan.Entry == draw.DialOptions && !plan.Auth
}
