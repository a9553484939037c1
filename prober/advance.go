package prober

import (
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/evidence"
	"github.com/quorumwise/quorumwise/prober/internal/finding"
)

// advance starts and finishes rounds as they are due, and returns everything that has come up since its last call.
func (m *machine) advance(now time.Time) output {
	m.admitFirstMajority(now)
	cluster := m.cluster(now)
	m.evidence.NoteLag(now, cluster)
	if checks, started := m.evidence.StartRound(now, cluster); started {
		m.startRound(now, checks)
	}
	m.sendChecks(now, m.evidence.CallWitnesses(now, cluster))
	if round, isOver := m.evidence.EndRound(now, cluster); isOver {
		m.finishRound(now, round)
		cluster = m.cluster(now)
	}
	m.updateWarnings(now)
	out := m.pending
	out.wakeAt, out.yields = m.evidence.Sleep(now, cluster)
	out.wakeAt = m.warnings.NextLook(out.wakeAt)
	if m.stale {
		m.emitSnapshot(now, &out)
	}
	m.pending, m.stale = output{}, false
	return out
}

// admitFirstMajority makes members healthy before any round has counted, once a majority of the endpoints has shown a quorum
// and no member disagrees with them. A new client's writes then need not wait for a host that is down. Late answers count
// too, because the first deadlines know nothing of the cluster's distances.
//
// It applies only if every user of the prober has set intervals. The gateway's TCP relay sets none, and so waits for the
// whole round. It places whole connections, which would otherwise stay away from a preferred member that answers later.
func (m *machine) admitFirstMajority(now time.Time) {
	if m.health.HasQuorum() || !m.evidence.FollowsIntervals() {
		return
	}
	for _, i := range m.identity.AgreeingMajority(m.evidence.HasShownQuorum) {
		if m.health.AdmitNew(now, i) {
			m.stale = true
		}
	}
}

func (m *machine) startRound(now time.Time, checks []evidence.Check) {
	if m.evidence.FollowsIntervals() {
		m.health.SkipRest(now)
	}
	m.sendChecks(now, checks)
}

func (m *machine) sendChecks(now time.Time, checks []evidence.Check) {
	for _, check := range checks {
		m.send(now, check.Member, request{rpc: rpcCheck, timeout: check.Timeout, cause: check.Cause})
	}
}

// finishRound takes a round through the parts in three steps, each of which needs the findings of the one before: who
// takes part, how each of them has done, and what to ask next.
func (m *machine) finishRound(now time.Time, round finding.Round) {
	m.identity.UpdateRoles(now, round, m.verdicts())
	m.applyNews(now)

	roles := m.roles()
	m.health.UpdateQuorum(round, roles)
	if !m.identity.Abstains() {
		m.health.UpdateVerdicts(now, round, roles, m.identity.Tenure())
	}
	m.health.ForgetAfterOutage(now, roles)

	m.identity.ExpireLeader(now)
	m.identity.ExpireDivergences(now, m.health.HasQuorum())
	m.identity.LookUp(now, round, m.verdicts())
	m.applyNews(now)
	for _, i := range m.health.StartPings(now, m.roles(), m.identity.Tenure()) {
		m.send(now, i, pingRequest)
	}
	for _, i := range m.health.UpdateContacts(now, round, roles) {
		m.send(now, i, contactRequest)
	}
	for _, i := range m.health.StartSlowChecks(roles) {
		m.send(now, i, slowCheckRequest)
	}
	m.evidence.PlanNextRound(now, m.cluster(now), round, round.Counts(roles))
	m.stale = true
}
