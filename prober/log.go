package prober

import (
	"context"
	"log/slog"
	"time"

	"github.com/quorumwise/quorumwise/prober/incident"
)

// This file logs the changes of state. Package incident sums up what they have cost.

// log writes the lines of one step. expectedLevel is the level for those that every start has.
func (out output) log(ctx context.Context, logger *slog.Logger, expectedLevel slog.Level) {
	if out.recovered {
		logger.InfoContext(ctx, "quorumwise: etcd has a quorum again", "event", "quorum_regained")
	}
	for _, t := range out.transitions {
		logger.Log(ctx, t.level(expectedLevel), t.message(), "endpoint", t.to.Endpoint, "member", t.to.ID, "reason", t.to.Reason,
			"event", "member_"+string(t.to.State))
	}
	out.warnings.Log(logger, "quorumwise: ")
}

func (t transition) message() string {
	if t.to.State == Unknown {
		return "quorumwise: the health of an etcd member is unknown"
	}
	return "quorumwise: etcd member is " + string(t.to.State)
}

func (t transition) level(expectedLevel slog.Level) slog.Level {
	switch {
	case t.minor:
		return slog.LevelDebug
	case t.expected:
		return expectedLevel
	case t.to.State == Healthy:
		return slog.LevelInfo
	}
	return slog.LevelWarn
}

// viewOf returns what package incident needs of a snapshot. stall is how late the loop has woken.
func viewOf(s *Snapshot, stall time.Duration) incident.View {
	v := incident.View{Leader: s.Leader.ID, Term: s.Leader.Term, Lost: s.Lost, Stall: stall, CheckTime: s.CheckTime}
	v.Members = make([]incident.Member, len(s.Members))
	for i, m := range s.Members {
		v.Members[i] = incident.Member{
			Endpoint: m.Endpoint, ID: m.ID, AnswersPings: m.AnswersPings, IgnoresPings: m.IgnoresPings,
			Healthy: m.State == Healthy, Suspect: m.State == Suspect, Ejected: m.State == Unhealthy, Excluded: m.State == Excluded,
			ExpectedBack: m.State == Excluded && !m.NotInCluster,
		}
	}
	return v
}

// successOf describes a check that a voting member has passed, in time or not. It returns the zero value for other events.
// While other members pass, the late answer of a follower shows only its own fault.
func (m *machine) successOf(now time.Time, from serial, e event) incident.Success {
	check, isCheck := e.(checkResult)
	if !isCheck || check.err != nil {
		return incident.Success{}
	}
	i := m.indexOf(from)
	if i < 0 || !m.found(i).Votes {
		return incident.Success{}
	}
	return incident.Success{Took: now.Sub(check.sent), NeededQuorum: true, ShowsLatency: m.found(i).Leads || !m.health.HasQuorum()}
}
