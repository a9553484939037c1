package search

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

func breaking(rules ...judge.Rule) attempt {
	a := attempt{Status: scenario.Failed}
	for _, rule := range rules {
		a.Findings = append(a.Findings, judge.Finding{Rule: rule, Text: "text"})
	}
	return a
}

func TestAFindingFailsIfItIsCertainOrComesAgain(t *testing.T) {
	pass, slow, lossy, unsafe := attempt{Status: scenario.Passed}, breaking("slow"), breaking("lossy"), breaking(judge.SafetyRule)
	for name, c := range map[string]struct {
		attempts []attempt
		want     verdict
	}{
		"three of four":         {[]attempt{slow, slow, pass, slow, slow}, failed},
		"two of four":           {[]attempt{slow, slow, pass, slow, pass}, rare},
		"another rule":          {[]attempt{slow, lossy, lossy, lossy, lossy}, rare},
		"safety once":           {[]attempt{unsafe, pass, pass, pass, pass}, failed},
		"safety only in repeat": {[]attempt{slow, pass, unsafe, pass, pass}, failed},
		"no repeats":            {[]attempt{slow}, failed},
		"no finding":            {[]attempt{pass}, passed},
	} {
		if got := (outcome{first: c.attempts[0], repeats: c.attempts[1:]}).verdict(); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestAKnownCauseExplainsOnlyItsFindingsInItsPlans(t *testing.T) {
	for _, drawn := range []bool{true, false} {
		causes := []cause{{"cause", func(draw.Plan) bool { return drawn }, regexp.MustCompile("^slow: ")}}
		rest, found := breaking("slow", "lossy").withoutKnown(job{}, causes)
		if rest.broke("slow") == drawn || !rest.broke("lossy") || (len(found) == 1) != drawn {
			t.Errorf("drawn %v: %v are left, and %d causes found", drawn, rest.Findings, len(found))
		}
	}
}

func TestASearchOutlivesACrash(t *testing.T) {
	if os.Getenv(workerVariable) != "" {
		serve(t, func(_ *testing.T, j job, _ string) attempt {
			if j.Seed == 2 {
				panic("the reason")
			}
			return attempt{Status: scenario.Passed}
		})
		return
	}
	var out strings.Builder
	s := search{workerTest: t.Name(), workers: 1, repeats: 2, dir: t.TempDir(), out: &out}
	if _, err := s.run(t.Context(), slices.Values([]job{{Seed: 1}, {Seed: 2}, {Seed: 3}})); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"seed-2: failed", "Deployment: ", "[crash; in 2 of 2 repeats] panic: the reason", "-seeds 2\n", "2 passed, 1 failed"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the output lacks %q:\n%s", want, &out)
		}
	}
}

func TestListsOfSeedsAndScenarios(t *testing.T) {
	if jobs, err := seedJobs("6,10-11"); err != nil || !slices.Equal(jobs, []job{{Seed: 6}, {Seed: 10}, {Seed: 11}}) {
		t.Errorf("got %v and %v, want seeds 6, 10 and 11", jobs, err)
	}
	for _, bad := range []string{"x", "3-1", "-1", "1,,2", "0-4000000000"} {
		if _, err := seedJobs(bad); err == nil {
			t.Errorf("the seeds %q are accepted", bad)
		}
	}
	if jobs, err := scenarioJobs("quiet-watches-*,leader-cut", deployment{}); err != nil || len(jobs) != 4 {
		t.Errorf("got %v and %v, want four scenarios", jobs, err)
	}
	if _, err := scenarioJobs("leader-cut,nothing", deployment{}); err == nil || !strings.Contains(err.Error(), `"nothing"`) {
		t.Errorf("got %v, want an error that names the pattern", err)
	}
}
