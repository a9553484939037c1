//go:build acceptance

package search

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
)

func TestASearchOutlivesACrash(t *testing.T) {
	if os.Getenv(workerVariable) != "" {
		serve(t, func(_ *testing.T, j job, _ string) attempt {
			if j.Seed == 2 {
				panic("the reason")
			}
			return attempt{}
		})
		return
	}
	var out strings.Builder
	s := search{workerTest: t.Name(), workers: 1, policy: verdict.Simulation(2), dir: t.TempDir(), out: &out}
	if _, err := s.run(t.Context(), slices.Values([]job{{Seed: 1}, {Seed: 2}, {Seed: 3}})); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"seed-2: failed", "Deployment: ", "[crash; in 1 of 1 attempts] panic: the reason", "-seeds 2\n", "2 passed, 1 failed"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the output lacks %q:\n%s", want, &out)
		}
	}
}
