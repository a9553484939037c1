package prober

import (
	"context"
	"log/slog"
	"time"

	"github.com/quorumwise/quorumwise/prober/incident"
)

// This file logs the changes of state. Package incident sums up what they have cost.

func (p *Prober) log(ctx context.Context, out output) {
	if out.recovered {
		p.logger.InfoContext(ctx, "quorumwise: etcd has a quorum again")
	}
	for _, t := range out.transitions {
		p.logger.Log(ctx, t.level(), t.message(), "endpoint", t.to.Endpoint, "member", t.to.ID, "reason", t.to.Reason)
	}
	out.warnings.Log(p.logger, "quorumwise: ")
}

func (t transition) message() string {
	if t.to.State == Unknown {
		return "quorumwise: the health of an etcd member is unknown"
	}
	return "quorumwise: etcd member is " + string(t.to.State)
}

func (t transition) level() slog.Level {
	switch {
	case t.minor:
		return slog.LevelDebug
	case t.to.State == Healthy:
		return slog.LevelInfo
	}
	return slog.LevelWarn
}

// viewOf returns what package incident needs of a snapshot. stall is how late the loop has woken.
func viewOf(s *Snapshot, stall time.Duration) incident.View {
	v := incident.View{Leader: s.Leader.ID, Term: s.Leader.Term, Lost: s.Lost, Stall: stall, Members: make([]incident.Member, len(s.Members))}
	for i, m := range s.Members {
		v.Members[i] = incident.Member{
			Endpoint: m.Endpoint, ID: m.ID, AnswersPings: m.AnswersPings, IgnoresPings: m.IgnoresPings,
			Healthy: m.State == Healthy, Suspect: m.State == Suspect, Ejected: m.State == Unhealthy, Excluded: m.State == Excluded,
		}
	}
	return v
}
