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

// strangerInterval is how often an ejected member is asked who it is, and how often a stranger's endpoint is dialed anew.
const strangerInterval = 15 * time.Second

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
	AskAnew                     // Has the checks continue on a new connection. Their results are the answer.
)

// LookUp asks what a round has left open, once its verdicts are known.
func (t *Tracker) LookUp(now time.Time, round finding.Round, verdicts []finding.Verdict) {
	t.lookUpLearners(now)
	t.lookUpDisputedLeaders(now)
	t.lookUpMembers(now, round, verdicts)
	t.lookUpIdentities(now, round, verdicts)
	t.redialStrangers(now)
}

// redialStrangers has the name of a foreign endpoint resolved again. Its member may have moved, and the connection to the
// stranger at the old address would never break.
func (t *Tracker) redialStrangers(now time.Time) {
	for i, mem := range t.members {
		waited := min(now.Sub(mem.exclusion.Since), now.Sub(mem.redialed))
		if mem.exclusion.Cause == Foreign && waited >= strangerInterval {
			mem.redialed = now
			t.news.Lookups = append(t.news.Lookups, Lookup{Member: i, Question: AskAnew})
		}
	}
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
//
// The calls go on after a removal, and while there may be only one voter, because the warnings of a last member rest on the list.
func (t *Tracker) lookUpMembers(now time.Time, round finding.Round, verdicts []finding.Verdict) {
	source := -1
	due := t.mayHaveOneVoter() && now.Sub(t.roster.lastRequest) >= maxListInterval
	for i, v := range verdicts {
		cause := t.members[i].exclusion.Cause
		switch {
		case cause != NotExcluded && cause != Removed:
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

// mayHaveOneVoter reports whether the latest member list has one voter, or all endpoints but one are learners. A learner gets
// no checks, so it is never ejected.
func (t *Tracker) mayHaveOneVoter() bool {
	learners := 0
	for _, mem := range t.members {
		if mem.facts.learner {
			learners++
		}
	}
	return t.OnlyVoter() != 0 || learners > 0 && learners == len(t.members)-1
}

// rollCall is what has come of asking a member who it is.
type rollCall struct {
	lastSent time.Time
	answered bool // It has answered the latest time, and has not had a quorum since.
}

// lookUpIdentities asks for what checks do not tell: the term of a member that denies them, whether the majority of
// endpoints is alive while only a minority has a quorum, and whether an ejected member is a stranger. One with passwords
// can fail all checks, because it waits for the raft index in our token.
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
			isRival := t.anyMember(func(other *member) bool { return other.hasRival(mem) })
			mayBeStranger := verdicts[i].State == finding.Unhealthy && min(idle, now.Sub(verdicts[i].Ejected)) >= strangerInterval
			due = mayBeStranger || failing && (minorityPasses || isRival) && idle >= timing.Memory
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
