package verdict

import (
	"slices"

	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// The rules that apply besides those of package judge.
const (
	FailoverRule  judge.Rule = "failover" // Something was lost that another member could have served.
	GuaranteeRule judge.Rule = "guarantees"
	TimingRule    judge.Rule = "timing"
	RecoveryRule  judge.Rule = "recovery" // A client stays stuck on a healthy cluster, where the official one works.
	BlameRule     judge.Rule = "blame"    // A warning in a log blames a correct set-up.

	// Only the simulation checks these.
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

// Verdict is the result of [Judge] or [JudgeSeed].
type Verdict struct {
	Attempt
	Play    load.Play                // It has all records. Those of a named scenario have [load.Record.Excepted] set.
	Sums    map[string]judge.Summary // They cover the standard workload of each client, excepted losses too.
	Remarks []Remark                 // Only a seed has them.
}

// trial is everything that rules and exceptions look at.
type trial struct {
	Expectation
	Facts
	play  load.Play
	loser string // The client whose loss an exception is looking at.
}

// Judge decides how one attempt of a named scenario went.
func Judge(p load.Play, want Expectation, facts Facts) Verdict {
	t := trial{Expectation: want, Facts: facts, play: p}
	t.play = markExceptions(t)
	v := Verdict{Play: t.play, Sums: t.sums()}
	t.applyRules(&v.Attempt)
	v.add(BlameRule, facts.FalseWarnings...)
	v.add(RecoveryRule, checkRecovery(p.Recovery)...)
	if len(v.Findings) > 0 {
		v.Doubts = nil
	} else {
		v.Doubts = append(v.Doubts, t.missingEvidence()...)
	}
	return v
}

func (t trial) sums() map[string]judge.Summary {
	sums := map[string]judge.Summary{}
	for client, app := range t.play.Apps {
		sums[client] = judge.Sum(app, t.play, t.judgedFrom())
	}
	return sums
}

func (t trial) ours() []load.Record     { return t.play.Apps[load.Ours] }
func (t trial) official() []load.Record { return t.play.Apps[load.Official] }
