package monitor

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/report"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/incident"
	"github.com/quorumwise/quorumwise/prober/warn"
)

const onlyEndpointReason = "it is the only endpoint, so there is none to compare it with"

// discardLogger keeps the prober of an only endpoint from logging states and routes that the client does not use.
var discardLogger = slog.New(slog.DiscardHandler)

// onlyEndpoint checks the endpoint of a client that has no other, and for which discovery has found none. The calls of such
// a client have nowhere else to go, so the checks serve only the health reports. They begin when the application first
// requests one.
type onlyEndpoint struct {
	prober *prober.Handle // It is nil until that request.
	logged warn.Board[prober.Warning, prober.Cause]
	// hasPassed is true once any quorum check of this endpoint has succeeded.
	hasPassed bool
}

// CheckOnlyEndpoint returns the snapshot that a client with one member to check reports to the application, and a channel
// that is closed when there is a newer one. connected says whether the client has a data connection.
//
// The snapshot is nil unless there is exactly one such member, and the application has requested the client's health.
func (m *Monitor) CheckOnlyEndpoint(healthRequested, connected bool) (*prober.Snapshot, <-chan struct{}) {
	if healthRequested && len(m.members) == 1 && m.only.prober == nil {
		config := m.proberConfig()
		config.Logger = discardLogger
		m.only.prober = prober.Open(config)
	}
	if m.only.prober == nil {
		return nil, nil
	}
	m.only.prober.SetIntervals(m.demand(Usage{HealthRequested: healthRequested}, uncheckedSnapshot(m.members)).Intervals())
	checked, outdated := m.only.prober.Snapshot()
	m.only.hasPassed = m.only.hasPassed || checked.Lost.IsZero()
	if m.only.hasPassed || !connected { // Checks that have never passed say nothing about a connection that works.
		found := checked.Members[0]
		member := incident.Member{Endpoint: found.Endpoint, ID: found.ID, AnswersPings: found.AnswersPings, IgnoresPings: found.IgnoresPings}
		m.ownLog.Observe(incident.View{Members: []incident.Member{member}, Lost: checked.Lost})
	}
	return m.only.update(checked, connected, cmp.Or(m.ownLog.Logger(), m.config.QueuedLogger)), outdated
}

func (o *onlyEndpoint) close() {
	if o.prober != nil {
		o.prober.Close()
	}
	*o = onlyEndpoint{}
}

// update takes in the prober's snapshot, logs any new warning, and returns the snapshot to report. That has the quorum and
// the leader. The member's state stays unknown, because the other states result from comparing several members.
func (o *onlyEndpoint) update(checked *prober.Snapshot, connected bool, logger *slog.Logger) *prober.Snapshot {
	found := checked.Members[0]
	member := prober.Member{
		Endpoint: found.Endpoint, ServerName: found.ServerName, ID: found.ID, State: prober.Unknown, Since: found.Since,
		Reason: onlyEndpointReason, Leads: found.Leads, Outdated: found.Outdated,
		AnswersPings: found.AnswersPings, IgnoresPings: found.IgnoresPings,
	}
	if !checked.Lost.IsZero() {
		member.Reason = cmp.Or(found.Reason, member.Reason)
	}
	warnings := slices.DeleteFunc(slices.Clone(checked.Warnings), concernsRouting)
	if connected && !o.hasPassed {
		// The checks connect later than the client did, and may fail for that reason alone, for example because a
		// certificate has expired in between. That is no outage, since the client's own connection still works.
		warnings = nil
	}
	changes := o.logged.Update(time.Now(), warn.Certain(warnings...)...)
	if slices.ContainsFunc(changes.Ended, isOutage) {
		logger.Info("quorumwise: etcd has a quorum again", "event", "quorum_regained")
	}
	changes.Log(logger, report.LogPrefix)
	return &prober.Snapshot{Members: []prober.Member{member}, Leader: checked.Leader, Lost: checked.Lost, Warnings: warnings}
}

func isOutage(w prober.Warning) bool { return w.Cause == prober.CauseChecksFail }

// concernsRouting reports whether a warning is about the choice between members, which a client with one endpoint does not have.
func concernsRouting(w prober.Warning) bool {
	return !isOutage(w) && w.Cause != prober.CauseUnknownUser
}

// uncheckedSnapshot returns the snapshot by which a client without a prober routes its calls. Every member is unknown.
func uncheckedSnapshot(endpoints []prober.Endpoint) *prober.Snapshot {
	s := &prober.Snapshot{}
	for _, e := range endpoints {
		s.Members = append(s.Members, prober.Member{Endpoint: e.Address, ServerName: e.ServerName, State: prober.Unknown, Reason: onlyEndpointReason})
	}
	return s
}
