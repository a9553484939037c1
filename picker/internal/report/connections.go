package report

import (
	"log/slog"
	"slices"

	"github.com/quorumwise/quorumwise/picker/internal/conns"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
	"github.com/quorumwise/quorumwise/prober/warn"
)

// ConnProblems tracks the problems of one client's data connections. The prober cannot see those, because its checks use
// other connections. The zero value is ready for use. It is not safe for concurrent use.
type ConnProblems struct {
	// Discovery is the client's mode, so that no remedy advises what is already set.
	Discovery discovery.Mode

	unreachable []unreachableMember
	shortage    streamShortage
	warnings    warn.Board[prober.Warning, prober.Cause]
}

// Observe takes in the status of the client's connections, the prober's snapshot and [conns.Set.Warnings]. The latter have
// to outlast a restart: after a restore, the client and discovery do not meet the new cluster ID at the same moment.
func (p *ConnProblems) Observe(statuses []conns.Status, snapshot *prober.Snapshot, mismatch []prober.Warning, logger *slog.Logger, wake *schedule.Schedule) {
	findings := p.shortage.observe(streamUsageOf(statuses, snapshot), wake)
	for _, w := range mismatch {
		findings = append(findings, warn.Finding[prober.Warning]{Warning: w, Subject: w.Detail, Wait: warn.RestartTime})
	}
	p.unreachable = observeReachability(p.unreachable, statuses, snapshot, wake)
	for _, u := range p.unreachable {
		findings = append(findings, u.finding(p.Discovery))
	}
	p.warnings.InOutage = !snapshot.Lost.IsZero()
	p.warnings.Update(wake.Now, findings...).Log(logger, LogPrefix)
	wake.Next = p.warnings.NextLook(wake.Next)
}

// Apply returns a copy of the snapshot as it concerns this client. A member that the client cannot reach is unhealthy
// there. The warnings are the given ones, the snapshot's and those about the connections, merged to one per cause.
func (p *ConnProblems) Apply(snapshot *prober.Snapshot, warnings []prober.Warning) *prober.Snapshot {
	view := *snapshot
	view.Members = slices.Clone(view.Members)
	for _, u := range p.unreachable {
		if i := conns.IndexOfMember(view.Members, u.endpoint); i >= 0 && u.shown {
			m := &view.Members[i]
			m.State, m.Since, m.Reason = prober.Unhealthy, u.since, u.warning(p.Discovery).Detail
		}
	}
	view.Warnings = discovery.MergeWarnings(warnings, view.Warnings, p.warnings.Raised())
	return &view
}
