package search

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorumwise/quorumwise/e2e/internal/simulation"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// verdict is what the attempts of a job amount to.
type verdict string

const (
	passed       verdict = "passed"
	failed       verdict = "failed"
	rare         verdict = "rare"  // It has failed, but too seldom to rule out the chance that both clients run.
	known        verdict = "known" // All its findings have a known cause.
	inconclusive verdict = "inconclusive"
	skipped      verdict = "skipped"
)

// maxInconclusive is how many attempts may show nothing before a job is given up.
const maxInconclusive = 3

// outcome is a job and what came of it.
type outcome struct {
	job
	first   attempt   // The first that has shown something, without its known findings.
	causes  []cause   // Those of its known findings.
	repeats []attempt // They follow only a finding, and lack the known ones too.
	logs    string    // The directory of the first attempt, if it is kept.
}

// isCertain reports whether a finding cannot be bad luck.
func isCertain(f judge.Finding) bool {
	return f.Rule == judge.SafetyRule || f.Rule == leakRule || f.Rule == crashRule
}

// failsAgain counts the repeats that have broken the rule.
func (o outcome) failsAgain(rule judge.Rule) (count int) {
	for _, a := range o.repeats {
		if a.broke(rule) {
			count++
		}
	}
	return count
}

// findings are those of the first attempt, and the certain ones of rules that only a repeat has broken.
func (o outcome) findings() []judge.Finding {
	all := attempt{Findings: slices.Clone(o.first.Findings)}
	for _, a := range o.repeats {
		for _, f := range a.Findings {
			if isCertain(f) && !all.broke(f.Rule) {
				all.Findings = append(all.Findings, f)
			}
		}
	}
	return all.Findings
}

func (o outcome) verdict() verdict {
	isConfirmed := func(f judge.Finding) bool { return isCertain(f) || 4*o.failsAgain(f.Rule) >= 3*len(o.repeats) }
	switch {
	case slices.ContainsFunc(o.findings(), isConfirmed):
		return failed
	case len(o.first.Findings) > 0:
		return rare
	case len(o.causes) > 0:
		return known
	case o.first.Status == scenario.Skipped:
		return skipped
	case o.first.Status == scenario.Inconclusive:
		return inconclusive
	}
	return passed
}

// failsTest includes a named scenario that shows nothing, because somebody wrote it to show something.
func (o outcome) failsTest() bool {
	return o.verdict() == failed || o.verdict() == inconclusive && !o.isSeed()
}

const (
	maxFindingLines  = 60
	maxTimelineLines = 120
)

// String is one line unless there is a new finding.
func (o outcome) String() string {
	heading := fmt.Sprintf("%s: %s", o.name(), o.verdict())
	switch o.verdict() {
	case passed:
		return heading
	case known:
		return fmt.Sprintf("%s: %s", heading, describeCauses(o.causes))
	case skipped, inconclusive:
		return fmt.Sprintf("%s: %s", heading, o.first.Why[0])
	}
	lines := []string{o.about()}
	for _, f := range o.findings() {
		lines = append(lines, fmt.Sprintf("[%s; in %d of %d repeats] %s", f.Rule, o.failsAgain(f.Rule), len(o.repeats), firstLines(f.Text, maxFindingLines)))
	}
	if len(o.first.Timeline) > 0 {
		lines = append(lines, "Timeline, in seconds:", firstLines(simulation.Lines(o.first.Timeline), maxTimelineLines))
	}
	lines = append(lines, "Logs: "+o.logs, "To repeat it: go test ./e2e/internal/simulation/search -v "+o.flags())
	return heading + strings.ReplaceAll("\n"+strings.Join(lines, "\n"), "\n", "\n    ")
}

func firstLines(text string, most int) string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	if len(lines) > most {
		lines = append(lines[:most], fmt.Sprintf("(and %d more lines)", len(lines)-most))
	}
	return strings.Join(lines, "\n")
}
