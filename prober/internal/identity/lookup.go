package identity

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// The bounds of the time between MemberList calls while a member is unhealthy.
const minListInterval, maxListInterval = timing.MaxRound, 30 * time.Second

// Lookup is an RPC to start.
type Lookup struct {
	Member   int
	Question Question
}

// Question is what a [Lookup] asks.
type Question int

// The questions.
const (
	AskStatus   Question = iota // Answered by [Tracker.OnStatus].
	AskMembers                  // Answered by [Tracker.OnMembers].
	AskIdentity                 // Needs neither quorum nor login. Answered by [Tracker.OnIdentity].
)

// LookUp asks what a round has left open, once its verdicts are known.
func (t *Tracker) LookUp(now time.Time, round finding.Round, verdicts []finding.Verdict) {
	t.lookUpLearners(now)
	t.lookUpDisputedLeaders(now)
	t.lookUpMembers(now, round, verdicts)
	t.lookUpIdentities(now, round, verdicts)
}

// lookUpLearners watches for the promotion of learners, which get no checks.
func (t *Tracker) lookUpLearners(now time.Time) {
	for i, mem := range t.members {
		if mem.facts.learner && mem.status.mayCall(now) && factsAreStale(now, mem) {
			t.requestStatus(i)
		}
	}
}

// lookUpMembers fetches the member list when a member is ejected, and then less and less often: operators usually stop
// a member first and remove it later.
//
// The first call is made when the ejected member's next check is due. The pauses then grow from minListInterval to
// maxListInterval. [roster.showsRemoval] decides whether the list excludes the member.
func (t *Tracker) lookUpMembers(now time.Time, round finding.Round, verdicts []finding.Verdict) {
	source, due := -1, false
	for i, v := range verdicts {
		switch {
		case t.members[i].exclusion.Cause != NotExcluded:
		case v.State == finding.Healthy && source < 0:
			source = i
		case v.State == finding.Unhealthy && now.Sub(v.Ejected) >= round.Results[i].CheckInterval:
			age := t.roster.lastRequest.Sub(v.Ejected)
			due = due || age < 0 || now.Sub(t.roster.lastRequest) >= min(max(age, minListInterval), maxListInterval)
		}
	}
	if source >= 0 && due {
		t.roster.lastRequest = now
		t.news.Lookups = append(t.news.Lookups, Lookup{Member: source, Question: AskMembers})
	}
}

// rollCall is what has come of asking a member who it is.
type rollCall struct {
	lastSent time.Time
	answered bool // It has answered the latest time, and has not had a quorum since.
}

// lookUpIdentities asks for what checks do not tell: the term of a member that denies them, and whether the majority of
// endpoints is alive while only a minority has a quorum.
func (t *Tracker) lookUpIdentities(now time.Time, round finding.Round, verdicts []finding.Verdict) {
	passes := func(mem *member) bool { return round.Results[slices.Index(t.members, mem)].Passed }
	minorityPasses := t.anyMember(passes) && !t.isMajority(passes)
	for i, mem := range t.members {
		idle := now.Sub(mem.roll.lastSent)
		var due bool
		if passes(mem) {
			mem.roll.answered = false
			due = t.anyMember(mem.mayDisagree) && min(idle, now.Sub(mem.claim.seen)) >= timing.MaxRound
		} else {
			failing := now.Sub(mem.claim.passed) >= claimLifetime-timing.Ping && verdicts[i].State != finding.Suspect
			due = failing && (minorityPasses || mem.roll.answered) && idle >= timing.Memory
		}
		if due && !mem.facts.learner {
			mem.roll.lastSent = now
			t.news.Lookups = append(t.news.Lookups, Lookup{Member: i, Question: AskIdentity})
		}
	}
}

// OnIdentity takes in who has answered, or an empty report if the call failed.
func (t *Tracker) OnIdentity(now time.Time, i int, report membership.Report) {
	mem := t.members[i]
	mem.roll.answered = report.Member != 0
	mem.identify(now, report)
	if now.Sub(mem.claim.passed) < timing.MaxRound {
		mem.claim.record(now, mem.claim.passed, report)
	}
}
