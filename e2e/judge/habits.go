package judge

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

const (
	ownWritesRule  Rule = habit.OwnWritesRule
	silentEndRule  Rule = "silent end"
	calmLossRule   Rule = "losses without a fault"
	spreadLossRule Rule = "losses of most clients"
	moreLossesRule Rule = "more losses"
	latencyRule    Rule = "latency"
	progressRule   Rule = "progress"
	healthRule     Rule = habit.HealthRule
	warningRule    Rule = habit.WarningRule
)

// settleTime is how long after a fault a call can still fail of it. A lost lease shows only at its next renewal.
const settleTime = 6 * time.Second

// Habits checks the additional workers of [load.Config.Habits] against the rules of a simulated seed, which the package
// comment lists. The argument truth describes what the simulation really did to the members. Its type is internal, so
// the function is meant for this module's own scenarios.
//
// The history p must include the records of all workers. The other functions of this package expect a history without
// the additional workers.
func Habits(p load.Play, truth habit.Truth, excepted ...Loss) (findings []Finding) {
	add := func(rule Rule, texts ...string) {
		for _, text := range texts {
			findings = append(findings, Finding{rule, text})
		}
	}
	ours := keep(p.Apps[load.Ours], func(r load.Record) bool { return habit.Adds(r.Worker) })
	add(SafetyRule, safety(ours, p, wrongEvents)...)
	add(SafetyRule, shorten(tornTransfers(ours, p))...)
	add(ownWritesRule, missedWrites(ours, p, truth)...)
	add(silentEndRule, silentEnds(ours, p)...)
	add(calmLossRule, calmLosses(p, truth)...)
	findings = append(findings, habitLosses(p, excepted)...)
	add(spreadLossRule, spreadLosses(p, excepted)...)
	add(moreLossesRule, moreLosses(p)...)
	add(latencyRule, slowCalls(p, truth)...)
	add(progressRule, stuckWorkers(p, truth, slices.Contains(excepted, LostTime))...)
	add(healthRule, falseHealth(ours, p, truth)...)
	add(warningRule, falseWarnings(ours, p, truth)...)
	return findings
}

func keep(app []load.Record, wanted func(load.Record) bool) (kept []load.Record) {
	for _, r := range app {
		if wanted(r) {
			kept = append(kept, r)
		}
	}
	return kept
}

func during(r load.Record) habit.Period { return habit.Period{From: r.Begin, To: r.End} }

// firstOfEach says a sentence about the first record of each group, and counts the others.
func firstOfEach(records []load.Record, group, sentence func(load.Record) string) (bad []string) {
	counts := map[string]int{}
	for _, r := range records {
		counts[group(r)]++
	}
	for _, r := range records {
		switch n := counts[group(r)]; {
		case n == 1:
			bad = append(bad, sentence(r))
		case n > 1:
			bad = append(bad, fmt.Sprintf("%s (%d times)", sentence(r), n))
		}
		delete(counts, group(r))
	}
	return bad
}
