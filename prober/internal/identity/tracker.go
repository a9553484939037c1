// Package identity is for the prober, and follows what members say about themselves: who they are, who leads, whether
// they belong to one cluster, and which of them should get no calls whatever their checks say.
//
//	facts.go       what a member or its shim has said about it
//	claim.go       when two members contradict each other
//	conflict.go    whom to follow then
//	divergence.go  when the revisions of two members differ
//	leader.go      who leads
//	roster.go      what the member list shows
//	exclusion.go   which members are excluded
//	status.go      when a member is asked for its status
//	lookup.go      what else is asked after a round
//
// A function that depends on the health of members has their [finding.Verdict] among its arguments.
package identity

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/internal/finding"
)

// Tracker holds what all members have said.
type Tracker struct {
	members  []*member
	leader   leaderTracker
	roster   roster
	abstains bool // The evidence conflicts, and there is no majority to follow.
	news     News

	divergences divergences
}

// member holds no references, so assignment copies it.
type member struct {
	address   string
	facts     facts
	idChanges idChanges
	claim     claim
	readings  readings
	side      side
	status    statusState
	roll      rollCall
	exclusion Exclusion
	redialed  time.Time // When its endpoint was last dialed anew, see [Tracker.redialStrangers].
}

// News is what the other parts of the prober have to act on.
type News struct {
	FactsChanged  bool // A heartbeat has told something that the next round is to apply.
	LeaderChanged bool
	// Forget has the members whose health so far says nothing, because we abstain or their exclusion has ended.
	Forget  []int
	Lookups []Lookup
}

// TakeNews returns what has come up since its last call.
func (t *Tracker) TakeNews() (news News) {
	news, t.news = t.news, News{}
	return news
}

// Add appends a member, whose ID may be unknown.
func (t *Tracker) Add(address string, id membership.ID) {
	t.members = append(t.members, &member{address: address, facts: facts{id: id}})
}

// Keep leaves the members with these indexes, in this order. The leader stays known.
func (t *Tracker) Keep(indexes []int) { t.members = finding.Select(t.members, indexes) }

// Fork returns a copy in which no RPC is in flight.
func (t Tracker) Fork() Tracker {
	t.members, t.news = slices.Clone(t.members), News{}
	t.divergences = slices.Clone(t.divergences)
	for i, mem := range t.members {
		copied := *mem
		copied.status.inFlight = false
		t.members[i] = &copied
	}
	return t
}

// Role returns what the other parts of the prober know of a member.
func (t *Tracker) Role(i int) finding.Role {
	mem := t.members[i]
	return finding.Role{
		Excluded: mem.exclusion.Cause != NotExcluded, Votes: mem.votes(),
		Leads: t.leads(mem), LedBefore: mem.facts.id == t.leader.predecessor,
		RefusesChecks: mem.facts.learner, RefusesStatus: mem.status.refusal != "",
	}
}

// Description is what users are told about a member.
type Description struct {
	Cluster, ID membership.ID // Zero until known.
	Term        uint64        // In which it claims a quorum.
	Claims      bool          // It has had a quorum lately.
	Answers     bool          // It has none, but has said who it is.
	UnknownUser bool          // The client certificate names no user there.
	Exclusion   Exclusion
}

// Describe returns the description of a member.
func (t *Tracker) Describe(i int) Description {
	mem := t.members[i]
	return Description{
		Cluster: mem.facts.cluster, ID: mem.facts.id, Term: mem.claim.term, Claims: mem.claim.isLive(),
		Answers: mem.roll.answered, UnknownUser: mem.status.unknownUser, Exclusion: mem.exclusion,
	}
}

// Check is the end of a quorum check, and what the member's shim did at that time.
type Check struct {
	Sent                 time.Time
	Report               membership.Report
	Passed               bool
	HasShim, ShimVouches bool
}

// OnCheck takes in what a quorum check has told.
func (t *Tracker) OnCheck(now time.Time, i int, check Check) {
	mem := t.members[i]
	mem.identify(now, check.Report)
	mem.facts.onCheck(check)
	if check.Passed {
		mem.claim.renew(now, check.Sent, check.Report)
		t.compareRevisions(now, mem, check)
		t.confirmLeader(now, mem, check.Report.Term)
		t.lookUpStatus(now, i, check.Report.Term, check.ShimVouches)
	}
}

// OnHeartbeat takes in a heartbeat that is known to be about this member.
func (t *Tracker) OnHeartbeat(now time.Time, i int, verdict finding.Verdict, report membership.Report) {
	mem := t.members[i]
	before := mem.facts
	mem.identify(now, report)
	mem.facts.onHeartbeat(report)
	t.news.FactsChanged = t.news.FactsChanged || mem.facts != before
	if !report.Quorum {
		return
	}
	if report.Leader == 0 {
		report.Term = 0 // A shim that cannot read the status repeats the last term that it knew.
	} else {
		mem.status.lastRelayed = now
	}
	mem.claim.renew(now, now.Add(-heartbeatLag), report)
	t.onLeaderReport(now, mem, verdict, report.Leader, report.Term)
	t.lookUpStatus(now, i, 0, true)
}

// OnStatus takes in the end of a Status call.
func (t *Tracker) OnStatus(now time.Time, i int, verdicts []finding.Verdict, status Status) {
	mem := t.members[i]
	mem.status.record(now, status)
	mem.identify(now, status.Report)
	mem.facts.onStatus(status)
	mem.claim.record(now, mem.claim.passed, status.Report)
	t.onLeaderReport(now, mem, verdicts[i], status.Report.Leader, status.Report.Term)
	t.lookUpDisputedLeaders(now)
	if t.HasRivals() { // No write may go to the wrong cluster until the next round.
		t.resolveConflicts(now, verdicts)
		t.updateExclusions(now, verdicts)
	}
}

// UpdateRoles compares the members' claims at the end of a round, before that is held against any of them.
func (t *Tracker) UpdateRoles(now time.Time, round finding.Round, verdicts []finding.Verdict) {
	t.updateClaims(now, round, verdicts)
	t.updateSides()
	t.resolveConflicts(now, verdicts)
	t.shareLeader()
	t.updateExclusions(now, verdicts)
}

// anyMember reports whether a member matches.
func (t *Tracker) anyMember(matches func(*member) bool) bool {
	return slices.ContainsFunc(t.members, matches)
}
