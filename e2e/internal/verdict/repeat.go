package verdict

import (
	"slices"

	"github.com/quorumwise/quorumwise/e2e/judge"
)

// Outcome is what the attempts of one scenario or seed amount to.
type Outcome string

// The outcomes.
const (
	Undecided    Outcome = "undecided" // It takes another attempt.
	Passed       Outcome = "passed"
	Failed       Outcome = "failed"
	Inconclusive Outcome = "inconclusive"
)

// Policy says how much evidence a failure needs. A finding of safety or recovery needs only one attempt under every
// policy.
type Policy struct {
	attempts      int          // At most so many are judged.
	confirmations int          // So many of them must break the same rule.
	anyRule       bool         // Or else any rule.
	unjudged      int          // After so many that show nothing, there are no more.
	certain       []judge.Rule // These need no confirmation either.
}

// The policies on real processes.
var (
	// RealScenario gives a second attempt to what a busy machine can cause.
	RealScenario = Policy{attempts: 2, confirmations: 2, anyRule: true, unjudged: 2, certain: []judge.Rule{GuaranteeRule}}
	// RealSeed does so too. [JudgeSeed] gives such findings the [TimingRule].
	RealSeed = Policy{attempts: 2, confirmations: 2, unjudged: 2, certain: []judge.Rule{FailoverRule}}
)

// Simulation requires three quarters of the repeats that follow a finding to break the same rule.
func Simulation(repeats int) Policy {
	return Policy{attempts: 1 + repeats, confirmations: 1 + repeats - repeats/4, unjudged: 3, certain: []judge.Rule{FailoverRule, BlameRule, LeakRule, CrashRule}}
}

// isCertain reports whether one finding of the rule is a failure.
func (p Policy) isCertain(rule judge.Rule) bool {
	return rule == judge.SafetyRule || rule == RecoveryRule || slices.Contains(p.certain, rule)
}

// Decide returns what the attempts so far amount to.
func (p Policy) Decide(attempts []Attempt) Outcome {
	var judged, failed, mostBreaks int
	for _, a := range attempts {
		if a.IsJudged() {
			judged++
		}
		if len(a.Findings) > 0 {
			failed++
		}
		for _, f := range a.Findings {
			if p.isCertain(f.Rule) {
				return Failed
			}
			mostBreaks = max(mostBreaks, Breaks(attempts, f.Rule))
		}
	}
	switch {
	case mostBreaks >= p.confirmations, p.anyRule && failed >= p.confirmations:
		return Failed
	case judged > 0 && mostBreaks == 0, mostBreaks+p.attempts-judged < p.confirmations:
		return Passed
	case len(attempts)-judged >= p.unjudged:
		return Inconclusive
	}
	return Undecided
}

// Breaks counts the attempts that have broken the rule.
func Breaks(attempts []Attempt, rule judge.Rule) (count int) {
	for _, a := range attempts {
		if a.Broke(rule) {
			count++
		}
	}
	return count
}
