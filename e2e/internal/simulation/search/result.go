package search

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorumwise/quorumwise/e2e/internal/compare"
	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/measure"
	"github.com/quorumwise/quorumwise/e2e/internal/simulation"
	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
	"github.com/quorumwise/quorumwise/e2e/judge"
)

// skipped is the outcome of a scenario that needs real processes.
const skipped verdict.Outcome = "skipped"

// result is a job and what came of it.
type result struct {
	job
	outcome  verdict.Outcome
	attempts []attempt

	// Only a comparison has these.
	release  *compare.Play
	suspects []measure.Key
}

// figures are those of the latest attempt, which has decided the outcome. They are nil if it was not played to its end.
func (r result) figures() *compare.Play { return r.attempts[len(r.attempts)-1].Figures }

func (r result) verdicts() (all []verdict.Attempt) {
	for _, a := range r.attempts {
		all = append(all, a.Attempt)
	}
	return all
}

// failsTest includes a named scenario that shows nothing, because somebody wrote it to show something.
func (r result) failsTest() bool {
	return r.outcome == verdict.Failed || r.outcome == verdict.Inconclusive
}

// failsOnlyToRecover reports whether a client has stayed stuck, and no attempt has broken another rule.
func (r result) failsOnlyToRecover() bool {
	breaksAnotherRule := func(a attempt) bool {
		return slices.ContainsFunc(a.Findings, func(f judge.Finding) bool { return f.Rule != verdict.RecoveryRule })
	}
	return r.outcome == verdict.Failed && !slices.ContainsFunc(r.attempts, breaksAnotherRule)
}

// hasFindings is also true for a job that has passed, because its repeats have not confirmed what one attempt found.
func (r result) hasFindings() bool {
	return slices.ContainsFunc(r.attempts, func(a attempt) bool { return len(a.Findings) > 0 })
}

// seedsOf returns the seeds that were played to their end.
func seedsOf(results []result) (seeds []compare.Seed) {
	for _, r := range results {
		if r.figures() == nil {
			continue
		}
		seed := compare.Seed{Number: r.Seed, Kinds: draw.Simulated(r.Seed).Kinds(), Change: *r.figures()}
		if r.release != nil {
			seed.Release = *r.release
		}
		seeds = append(seeds, seed)
	}
	return seeds
}

const (
	maxFindingLines  = 60
	maxTimelineLines = 120
)

// String is one line unless logs were kept. It then shows the last such attempt, which has decided a failure.
func (r result) String() string {
	heading := fmt.Sprintf("%s: %s", r.name(), r.outcome)
	for _, a := range slices.Backward(r.attempts) {
		if a.logs != "" {
			return heading + strings.ReplaceAll("\n"+r.describe(a), "\n", "\n    ")
		}
	}
	if r.outcome == verdict.Passed {
		return heading
	}
	return fmt.Sprintf("%s: %s", heading, r.attempts[0].Doubts[0])
}

func (r result) describe(a attempt) string {
	lines := []string{r.about()}
	for _, f := range a.Findings {
		lines = append(lines, fmt.Sprintf("[%s; in %d of %d attempts] %s", f.Rule, verdict.Breaks(r.verdicts(), f.Rule), len(r.attempts), firstLines(f.Text, maxFindingLines)))
	}
	if len(a.Timeline) > 0 {
		lines = append(lines, "Timeline, in seconds:", firstLines(simulation.Lines(a.Timeline), maxTimelineLines))
	}
	return strings.Join(append(lines, "Logs: "+a.logs, "To repeat it: go test ./e2e/internal/simulation/search -v "+r.flags()), "\n")
}

func firstLines(text string, most int) string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	if len(lines) > most {
		lines = append(lines[:most], fmt.Sprintf("(and %d more lines)", len(lines)-most))
	}
	return strings.Join(lines, "\n")
}
