package report

import (
	"log/slog"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/conns"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// ConnProblems tracks the problems of one client's data connections. The prober cannot see those, because its checks use
// other connections. The zero value is ready for use. It is not safe for concurrent use.
type ConnProblems struct {
	// Discovery is the client's mode, so that no remedy advises what is already set.
	Discovery discovery.Mode

	unreachable []unreachableMember
	shortage    streamShortage
	mismatch    clusterMismatch
}

// clusterMismatch is the finding that the client and discovery have reached different clusters.
type clusterMismatch struct {
	warnings []prober.Warning // They name both clusters.
	since    time.Time
	blamed   bool // It has lasted for restartTime, and has been logged.
}

// ConfirmMismatch takes in [conns.Set.Warnings], and logs and returns them once they have outlasted a restart unchanged.
// After a restore, the client and discovery do not meet the new cluster ID at the same moment.
func (p *ConnProblems) ConfirmMismatch(found []prober.Warning, logger *slog.Logger, wake *schedule.Schedule) []prober.Warning {
	m := &p.mismatch
	if !slices.Equal(found, m.warnings) {
		*m = clusterMismatch{warnings: found, since: wake.Now}
	}
	if len(found) == 0 || wake.WakeIfPending(m.since.Add(restartTime)) {
		return nil
	}
	if !m.blamed {
		m.blamed = true
		Log(logger, found...)
	}
	return found
}

// Observe takes in the status of the client's connections and the prober's snapshot. It logs each problem when it begins.
func (p *ConnProblems) Observe(statuses []conns.Status, snapshot *prober.Snapshot, logger *slog.Logger, wake *schedule.Schedule) {
	p.unreachable = observeReachability(p.unreachable, statuses, snapshot, p.Discovery, logger, wake)
	p.shortage.observe(statuses, logger, wake)
}

// Apply returns a copy of the snapshot as it concerns this client. A member that the client cannot reach is unhealthy
// there. The warnings are the given ones, the snapshot's and those about the connections, merged to one per cause.
func (p *ConnProblems) Apply(snapshot *prober.Snapshot, warnings []prober.Warning) *prober.Snapshot {
	view := *snapshot
	view.Members = slices.Clone(view.Members)
	warnings = slices.Concat(warnings, view.Warnings, p.shortage.warnings)
	for _, u := range p.unreachable {
		if i := conns.IndexOfMember(view.Members, u.endpoint); i >= 0 && u.shown {
			warning, m := u.warning(p.Discovery), &view.Members[i]
			m.State, m.Since, m.Reason = prober.Unhealthy, u.since, warning.Detail
			if u.blamed {
				warnings = append(warnings, warning)
			}
		}
	}
	view.Warnings = discovery.MergeWarnings(warnings)
	return &view
}
