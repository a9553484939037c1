package compare

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/measure"
)

var leases = measure.Key{Measure: measure.Leases, Worker: habit.LeaseHolder}

func figures(key measure.Key, value float64) measure.Figures {
	return measure.Figures{{Key: key, Value: value}}
}

func TestChanceOfRanks(t *testing.T) {
	for name, c := range map[string]struct {
		high, low []float64
		want      float64
	}{
		"all are higher":    {[]float64{4, 5, 6}, []float64{1, 2, 3}, 1.0 / 20},
		"one pair is mixed": {[]float64{3, 5, 6}, []float64{1, 2, 4}, 2.0 / 20},
		"all are equal":     {[]float64{1, 1}, []float64{1, 1}, 1},
		"ties":              {[]float64{0, 0, 9, 9}, []float64{0, 0, 0, 0}, 15.0 / 70},
	} {
		if got := chanceOfRanks(c.high, c.low); math.Abs(got-c.want) > 1e-9 {
			t.Errorf("%s: got %g, want %g", name, got, c.want)
		}
	}
}

func TestOnlyANotableDifferenceIsSuspected(t *testing.T) {
	for _, c := range []struct {
		measure         measure.Measure
		change, release float64
		want            bool
	}{
		{measure.Leases, 1, 0, true}, {measure.Leases, 12, 10, false}, {measure.Leases, 0, 9, false},
		{measure.Reads, 1, 0, true}, {measure.Writes, 2, 0, true}, {measure.Writes, 1, 0, false},
		{measure.Wait, 1.5, 0.5, true}, {measure.Wait, 0.7, 0.5, false},
		{measure.FalseLogLines, 1, 0, true}, {measure.FalseLogLines, 2, 1, true},
	} {
		key := measure.Key{Measure: c.measure}
		if got := Suspects(figures(key, c.change), figures(key, c.release)); (len(got) > 0) != c.want {
			t.Errorf("%s, %g against %g: got the suspects %v, want any: %t", c.measure, c.change, c.release, got, c.want)
		}
	}
}

// confirmedShare replays a seed in which each build loses 16 leases with some probability.
func confirmedShare(change, release float64, suspectsInRun int, thorough bool) float64 {
	const trials = 2000
	random := rand.New(rand.NewPCG(1, 2))
	play := func(probability float64) measure.Figures {
		if random.Float64() < probability {
			return figures(leases, 16)
		}
		return nil
	}
	confirmed := 0
	for range trials {
		replays := NewReplays([]measure.Key{leases}, suspectsInRun)
		replays.Thorough = thorough
		for replays.NeedsMore() {
			replays.Add(play(change), play(release))
		}
		confirmed += len(replays.Regressions())
	}
	return float64(confirmed) / trials
}

func TestReplaysTellARegressionFromChance(t *testing.T) {
	for name, c := range map[string]struct {
		change, release float64
		suspectsInRun   int
		thorough        bool
		least, most     float64
	}{
		"a loss in every play":                     {1, 0, 1000, false, 1, 1},
		"one in five plays of six":                 {5.0 / 6, 0, 100, false, 0.75, 1},
		"a seed that either build can lose":        {0.5, 0.5, 1, false, 0, falseAlarms},
		"the same, thoroughly":                     {0.5, 0.5, 1, true, 0, falseAlarms},
		"a loss in two plays of three, thoroughly": {2.0 / 3, 0, 10, true, 0.85, 1},
		"an improvement":                           {0, 1, 1, false, 0, 0},
	} {
		if got := confirmedShare(c.change, c.release, c.suspectsInRun, c.thorough); got < c.least || got > c.most {
			t.Errorf("%s: a share of %g is confirmed, want %g to %g", name, got, c.least, c.most)
		}
	}
}

func TestMoreSuspectsNeedMoreReplays(t *testing.T) {
	for suspectsInRun, want := range map[int]int{1: 8, 100: 10, 1000: 14} {
		replays := NewReplays([]measure.Key{leases}, suspectsInRun)
		for replays.NeedsMore() {
			replays.Add(figures(leases, 16), figures(leases, 2))
		}
		if got := replays.Regressions(); len(got) != 1 || got[0] != (Regression{Key: leases, Change: 16, Release: 2, Replays: want}) {
			t.Errorf("with %d suspects: got %+v, want 16 against 2 in %d replays", suspectsInRun, got, want)
		}
	}
}
