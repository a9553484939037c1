package scenario

import (
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// judge hands a play to package verdict.
func (sc Scenario) judge(p load.Play, facts verdict.Facts) Try {
	facts.Relay, facts.Contended, facts.Unaimed = sc.usesRelay(), sc.slowsCalls(), sc.Hits == 0
	var v verdict.Verdict
	if sc.plan != nil {
		facts.Plan = *sc.plan
		v = verdict.JudgeSeed(p, facts)
	} else {
		facts.Incidents = []verdict.Incident{{HitLeader: sc.Hits == HitsLeader && !sc.Grey, Period: habit.Period{From: p.Fault, To: p.Healed}}}
		v = verdict.Judge(p, sc.expectation(), facts)
	}
	t := Try{Play: v.Play, Sums: v.Sums, Status: Passed, findings: v.Findings, remarks: v.Remarks}
	switch {
	case len(v.Findings) > 0:
		t.Status, t.Why = Failed, v.Texts()
	case len(v.Doubts) > 0:
		t.Status, t.Why = Inconclusive, v.Doubts
	}
	return t
}

func (sc Scenario) expectation() verdict.Expectation {
	e := verdict.Expectation{
		Drained: sc.Drained, Calm: sc.Calm, Grey: sc.Grey, Apart: sc.Apart,
		Dropped: sc.Dropped, WritesWait: sc.WritesWait, LockRPCs: sc.LockRPCs, MaxWait: sc.MaxWait, Revoked: sc.Revoked != "",
		LeaderMoves: sc.SlowLeader == LeaderMoves, LeaderStays: sc.SlowLeader == LeaderStays, FollowersDrain: sc.followersDrain,
	}
	for _, declared := range sc.Exceptions {
		e.Declared = append(e.Declared, declared.Loss)
	}
	return e
}

// status returns what the attempts on real processes amount to so far, and whether that is final.
func (sc Scenario) status(tries []Try) (status Status, final bool) {
	last, policy := tries[len(tries)-1], verdict.RealSeed
	if sc.plan == nil {
		if last.Status == Broken {
			return Broken, true // A named scenario asks nothing of the harness that can fail by chance.
		}
		policy = verdict.RealScenario
	}
	var attempts []verdict.Attempt
	for _, t := range tries {
		attempts = append(attempts, verdict.Attempt{Findings: t.findings, Doubts: t.Why})
	}
	outcome := policy.Decide(attempts)
	if last.Status == Failed && outcome != verdict.Failed {
		return Inconclusive, outcome != verdict.Undecided
	}
	return last.Status, outcome != verdict.Undecided
}
