package judge

import (
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// settleTime is how long after a fault a call can still fail of it. A lost lease shows only at its next renewal.
const settleTime = 6 * time.Second

// Seed checks quorumwise's application against the rules of a seed, which the package comment lists. The argument truth
// describes what the harness really did to the members.
//
// The history p must include the additional workers of [load.Config.Habits]. The other functions of this package expect a
// history without them.
func Seed(p load.Play, truth habit.Truth) (findings []Finding) {
	add := func(rule Rule, texts ...string) {
		for _, text := range texts {
			findings = append(findings, Finding{rule, text})
		}
	}
	standard := keep(p.Apps[load.Ours], func(r load.Record) bool { return !habit.Adds(r.Worker) })
	added := keep(p.Apps[load.Ours], func(r load.Record) bool { return habit.Adds(r.Worker) })
	add(SafetyRule, safety(standard, p, wrongEvents)...)
	add(SafetyRule, safety(added, p, wrongEvents)...)
	add(SafetyRule, shorten(tornTransfers(added, p))...)
	add(OwnWritesRule, missedWrites(added, p, truth)...)
	add(HealthRule, falseHealth(added, p, truth)...)
	add(WarningRule, falseWarnings(added, p, truth)...)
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
