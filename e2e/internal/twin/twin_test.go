package twin

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed; with -search, the default is a random one")
	seedCount = flag.Uint64("seeds", 0, "how many consecutive seeds to play; the default is one with -seed, and otherwise a few")
	budget    = flag.Duration("search", 0, "start consecutive seeds for this long; it needs -timeout 0")
)

// fewSeeds is how many seeds go test plays without a flag.
const fewSeeds = 2

// chosenSeeds yields the seeds that the flags name.
func chosenSeeds(yield func(uint64) bool) {
	first, count, began := *firstSeed, *seedCount, time.Now()
	hasFirst := false
	flag.Visit(func(f *flag.Flag) { hasFirst = hasFirst || f.Name == "seed" })
	switch {
	case *budget > 0 && !hasFirst:
		first = rand.Uint64N(1e9)
	case count == 0 && hasFirst:
		count = 1
	case count == 0:
		count = fewSeeds
	}
	for seed := first; (seed < first+count || time.Since(began) < *budget) && yield(seed); seed++ {
	}
}

func TestEachAllowedDifferenceIsExplainedOnce(t *testing.T) {
	for _, a := range allowedDifferences {
		if (a.line == "") == (a.explanation == "") {
			t.Errorf("%s needs either a line in the manual or an explanation", a.name)
		}
		if a.line == "" {
			continue
		}
		page, err := os.ReadFile(filepath.Join("../../../docs", a.page))
		if err != nil || !strings.Contains(string(page), a.line) {
			t.Errorf("%s: docs/%s lacks %q (%v)", a.name, a.page, a.line, err)
		}
	}
}

func TestTwin(t *testing.T) {
	var played, compared int
	tally := map[string]int{}
	for seed := range chosenSeeds {
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			p := drawPlan(seed)
			t.Log(p.habits)
			defer func() {
				if t.Failed() {
					t.Logf("%vTo repeat it: go test ./e2e/internal/twin -v -seed %d", p, seed)
				}
			}()
			ofDirect, ofOurs := play(t, p, direct), play(t, p, throughQuorumwise)
			if t.Failed() {
				return
			}
			r := compare(p, ofDirect, ofOurs)
			if r.difference != "" {
				t.Errorf("seed %d: %s", seed, r.difference)
			}
			played, compared = played+1, compared+r.compared
			for _, name := range slices.Compact(slices.Sorted(slices.Values(r.allowed))) {
				tally["have the allowed difference: "+name]++
			}
			if r.endedEarly != "" {
				t.Logf("the comparison has ended after %d of %d observations: %s", r.compared, len(ofDirect), r.endedEarly)
				tally["were compared in part: "+r.endedEarly]++
			}
		})
	}
	t.Logf("%d seeds have compared %d observations", played, compared)
	for _, what := range slices.Sorted(maps.Keys(tally)) {
		t.Logf("%d %s", tally[what], what)
	}
}
