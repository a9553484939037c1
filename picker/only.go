package picker

import (
	"cmp"
	"log/slog"
	"slices"

	"github.com/quorumwise/quorumwise/prober"
)

// unlogged keeps the prober of an only endpoint from reporting states and routes that the client does not use.
var unlogged = slog.New(slog.DiscardHandler)

// onlyEndpoint checks the endpoint of a client that has no other. Its calls have no choice, so the checks only serve
// the reports of its health, and begin when the first is asked for.
type onlyEndpoint struct {
	probes    *prober.Handle // Nil until then.
	warnings  []prober.Warning
	hasPassed bool // Some check has.
}

func (o *onlyEndpoint) open(config prober.Config) {
	config.Logger = unlogged
	o.probes = prober.Open(config)
}

func (o *onlyEndpoint) close() {
	if o.probes != nil {
		o.probes.Close()
	}
	*o = onlyEndpoint{}
}

// report returns the quorum and the leader that the checks have found, and a channel that announces a change. The
// member stays unknown, because a state is the result of a comparison.
func (o *onlyEndpoint) report(logger *slog.Logger, connected bool) (*prober.Snapshot, <-chan struct{}) {
	found, outdated := o.probes.Snapshot()
	checked := found.Members[0]
	member := prober.Member{
		Endpoint: checked.Endpoint, ServerName: checked.ServerName, ID: checked.ID, State: prober.Unknown, Since: checked.Since, Reason: onlyEndpointReason,
		Leads: checked.Leads, Outdated: checked.Outdated,
	}
	if !found.Lost.IsZero() {
		member.Reason = cmp.Or(checked.Reason, member.Reason)
	}
	warnings := slices.DeleteFunc(slices.Clone(found.Warnings), concernsRouting)
	if o.hasPassed = o.hasPassed || found.Lost.IsZero(); connected && !o.hasPassed {
		// The checks connect later than the calls did, and may fail only for that, as after a certificate has expired.
		warnings = nil
	}
	o.logChanges(logger, warnings)
	return &prober.Snapshot{Members: []prober.Member{member}, Leader: found.Leader, Lost: found.Lost, Warnings: warnings}, outdated
}

func (o *onlyEndpoint) logChanges(logger *slog.Logger, warnings []prober.Warning) {
	for _, w := range warnings {
		if !slices.Contains(o.warnings, w) {
			logWarning(logger, w)
		}
	}
	if slices.ContainsFunc(o.warnings, isOutage) && !slices.ContainsFunc(warnings, isOutage) {
		cmp.Or(logger, slog.Default()).Info("quorumwise: etcd has a quorum again")
	}
	o.warnings = warnings
}

func isOutage(w prober.Warning) bool { return w.Cause == prober.CauseChecksFail }

func concernsRouting(w prober.Warning) bool {
	return !isOutage(w) && w.Cause != prober.CauseUnknownUser
}

const onlyEndpointReason = "it is the only endpoint, so there is none to compare it with"

// unprobed is the snapshot by which a policy with fewer than two members routes.
func unprobed(endpoints []prober.Endpoint) *prober.Snapshot {
	s := &prober.Snapshot{}
	for _, e := range endpoints {
		s.Members = append(s.Members, prober.Member{Endpoint: e.Address, ServerName: e.ServerName, State: prober.Unknown, Reason: onlyEndpointReason})
	}
	return s
}
