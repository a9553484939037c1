package verdict

import (
	"slices"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// The rules that apply besides those of package judge.
const (
	FailoverRule  judge.Rule = "failover" // A call has failed that another member could have served.
	GuaranteeRule judge.Rule = "guarantees"
	TimingRule    judge.Rule = "timing"
	RecoveryRule  judge.Rule = "recovery" // A client stays stuck on a healthy cluster, where the official one works.
	BlameRule     judge.Rule = "blame"    // A warning in a log blames a correct set-up.

	// Only the simulation checks these.
	LogRule     judge.Rule = "log"     // Our log or metrics misstate what has happened.
	HarnessRule judge.Rule = "harness" // The scenario could not be played to its end.
	LeakRule    judge.Rule = "leak"    // Goroutines have outlived the run.
	CrashRule   judge.Rule = "crash"   // The program has panicked, or its virtual time stood still.
)

// Attempt is what one play has shown. It has passed if both fields are empty.
type Attempt struct {
	Findings []judge.Finding
	Doubts   []string // They say why an attempt without findings has shown nothing.
}

// IsJudged reports whether the attempt has passed or failed.
func (a Attempt) IsJudged() bool { return len(a.Findings) > 0 || len(a.Doubts) == 0 }

// Broke reports whether the attempt has a finding of the rule.
func (a Attempt) Broke(rule judge.Rule) bool {
	return slices.ContainsFunc(a.Findings, func(f judge.Finding) bool { return f.Rule == rule })
}

// Texts returns a sentence for each finding.
func (a Attempt) Texts() (texts []string) {
	for _, f := range a.Findings {
		texts = append(texts, f.Text)
	}
	return texts
}

// add leaves out what another rule has already said.
func (a *Attempt) add(rule judge.Rule, texts ...string) {
	for _, text := range texts {
		if !slices.Contains(a.Texts(), text) {
			a.Findings = append(a.Findings, judge.Finding{Rule: rule, Text: text})
		}
	}
}

// Verdict is the result of [Judge].
type Verdict struct {
	Attempt
	Play load.Play                // It has all records, with [load.Record.Excepted] set.
	Sums map[string]judge.Summary // They cover the standard workload of each client, excepted losses too.
}

// trial is everything that rules and exceptions look at.
type trial struct {
	Expectation
	Facts
	play  load.Play
	loser string // The client whose loss an exception is looking at.
}

// Judge decides how one attempt went.
func Judge(p load.Play, want Expectation, facts Facts) Verdict {
	whole := trial{Expectation: want, Facts: facts, play: p}
	whole.play = markExceptions(whole)
	standard := whole.standardWorkload()
	v := Verdict{Play: whole.play, Sums: map[string]judge.Summary{}}
	for client, app := range standard.play.Apps {
		v.Sums[client] = judge.Sum(app, standard.play, standard.judgedFrom())
	}
	standard.applyRules(&v.Attempt)
	if facts.Plan.Virtual {
		v.Findings = append(v.Findings, judge.Habits(whole.play, whole.truth())...)
		v.add(FailoverRule, whole.checkLockRPCsOfHabits()...)
		v.add(FailoverRule, whole.checkLargeReads()...)
	}
	switch unequal := standard.unequalExposure(); {
	case unequal != "" && !v.Broke(judge.SafetyRule):
		v.Attempt = Attempt{Doubts: append([]string{unequal}, v.Texts()...)}
	case len(v.Findings) > 0:
		v.Doubts = nil
	default:
		v.Doubts = append(v.Doubts, standard.missingEvidence()...)
	}
	// These come last, because unequal exposure does not excuse them either.
	if len(facts.FalseWarnings) > 0 {
		v.add(BlameRule, facts.FalseWarnings...)
		v.Doubts = nil
	}
	if len(facts.LogFindings) > 0 {
		v.add(LogRule, facts.LogFindings...)
		v.Doubts = nil
	}
	if stuck := checkRecovery(comparableRecovery(p.Recovery, facts.Plan)); len(stuck) > 0 {
		v.add(RecoveryRule, stuck...)
		v.Doubts = nil
	}
	return v
}

// standardWorkload leaves the workers of a simulated seed's habits to [judge.Habits].
func (t trial) standardWorkload() trial {
	if !t.Plan.Virtual {
		return t
	}
	apps := map[string][]load.Record{}
	for client, records := range t.play.Apps {
		apps[client] = slices.DeleteFunc(slices.Clone(records), func(r load.Record) bool { return habit.Adds(r.Worker) })
	}
	t.play.Apps = apps
	return t
}

func (t trial) ours() []load.Record     { return t.play.Apps[load.Ours] }
func (t trial) official() []load.Record { return t.play.Apps[load.Official] }
