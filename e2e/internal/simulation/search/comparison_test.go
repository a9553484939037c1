//go:build acceptance

package search

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/internal/compare"
	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/measure"
	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
	"github.com/quorumwise/quorumwise/e2e/judge"
)

// The seeds of the fake workers. In any other, both builds lose one lease.
const (
	equalSeed uint = iota + 1
	worseSeed
	brokenSeed          // The change breaks a guarantee.
	brokenInReleaseSeed // Only the release does.
	crashingSeed        // The release crashes.
	stuckSeed           // The change does not recover.
	stuckInBothSeed     // Neither does the release.
)

// releaseName is that of a link to this test, under which it plays the release.
const releaseName = "release"

func playFake(_ *testing.T, j job, _ string) attempt {
	isRelease := filepath.Base(os.Args[0]) == releaseName
	lost := measure.Figure{Key: measure.Key{Measure: measure.Leases}, Value: 1}
	var a attempt
	switch {
	case j.Seed == worseSeed && !isRelease:
		lost.Value = 16
	case j.Seed == brokenSeed && !isRelease, j.Seed == brokenInReleaseSeed && isRelease:
		a.Findings = []judge.Finding{{Rule: judge.SafetyRule, Text: "a write was applied twice"}}
	case j.Seed == stuckSeed && !isRelease, j.Seed == stuckInBothSeed:
		a.Findings = []judge.Finding{{Rule: verdict.RecoveryRule, Text: "a client cannot read"}}
	case j.Seed == crashingSeed && isRelease:
		panic("the release crashes")
	}
	a.Figures = &compare.Play{Ours: measure.Figures{lost}}
	return a
}

func TestWhatFailsAComparison(t *testing.T) {
	if os.Getenv(workerVariable) != "" {
		serve(t, playFake)
		return
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	release := filepath.Join(t.TempDir(), releaseName)
	if err := os.Symlink(self, release); err != nil {
		t.Fatal(err)
	}
	trade := compare.Trade{Kind: draw.Simulated(worseSeed).Kinds()[0], Measures: []measure.Measure{measure.Leases}}
	for name, c := range map[string]struct {
		seed            uint
		trades          compare.Trades
		onlyRegressions bool
		passes          bool
		says            []string
	}{
		"equal builds":             {seed: equalSeed, passes: true, says: []string{"2 seeds compared, 0 confirmed", "Against the official client"}},
		"a worse seed":             {seed: worseSeed, says: []string{"seed-2: worse than old", "Deployment: ", "lost leases: 16, and 1 with old", ".ci/compare old -seeds 2\n"}},
		"a trade":                  {seed: worseSeed, trades: compare.Trades{trade}, passes: true, says: []string{"with 1 trades"}},
		"a broken guarantee":       {seed: brokenSeed, says: []string{"seed-3: failed", "applied twice"}},
		"one of the release":       {seed: brokenInReleaseSeed, passes: true, says: []string{"2 passed"}},
		"a release that crashes":   {seed: crashingSeed, says: []string{"seed-5: not compared", "Too few seeds were compared: 1 of 2"}},
		"neither recovers":         {seed: stuckInBothSeed, says: []string{"seed-7: failed"}},
		"no regression":            {seed: stuckInBothSeed, onlyRegressions: true, passes: true, says: []string{"seed-7: passed", "cannot read"}},
		"a regression of recovery": {seed: stuckSeed, onlyRegressions: true, says: []string{"seed-6: failed"}},
		"a regression of safety":   {seed: brokenSeed, onlyRegressions: true, says: []string{"seed-3: failed"}},
	} {
		var out strings.Builder
		s := search{workerTest: t.Name(), releaseProgram: release, workers: 1, policy: verdict.Simulation(2), dir: t.TempDir(), out: &out}
		passed, err := (&comparison{search: s, commit: "old", trades: c.trades, onlyRegressions: c.onlyRegressions}).run(t.Context(), []job{{Seed: 100}, {Seed: c.seed}})
		isMissing := func(text string) bool { return !strings.Contains(out.String(), text) }
		if err != nil || passed != c.passes || slices.ContainsFunc(c.says, isMissing) {
			t.Errorf("%s: got %t (%v), want %t and %q in:\n%s", name, passed, err, c.passes, c.says, &out)
		}
	}
}
