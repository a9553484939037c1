package compare

import (
	"slices"

	"github.com/quorumwise/quorumwise/e2e/internal/measure"
)

// look is a number of replays by each build, after which the evidence is weighed.
type look struct {
	replays int
	// giveUpAbove is the probability of chance above which further replays would hardly confirm a suspect.
	giveUpAbove float64
}

// looks begin early, because most suspects are chance, and their replays cost as much as other seeds.
var looks = []look{{1, 1}, {2, 1}, {4, 0.25}, {6, 0.1}, {8, 0.05}, {10, 0.02}, {14, 0.005}, {20, 0}}

// confirmingLooks leaves out the first three. With so few replays, no order of the results is unlikely enough.
const confirmingLooks = 5

// Replays decide about the suspects of one seed.
type Replays struct {
	// Thorough gives up no suspect before the last look. That takes longer, and also confirms a loss that some plays lack.
	Thorough bool

	open, confirmed []measure.Key
	level           float64 // A suspect is confirmed if its results are less likely than this by chance.
	change, release []measure.Figures
}

// NewReplays takes the suspects of one seed, and the number of those in all seeds of the run.
func NewReplays(suspects []measure.Key, inRun int) *Replays {
	return &Replays{open: slices.Clone(suspects), level: falseAlarms / float64(inRun*confirmingLooks)}
}

// NeedsMore reports whether the seed has to be replayed again. One confirmed suspect is enough.
func (r *Replays) NeedsMore() bool { return len(r.open) > 0 && len(r.confirmed) == 0 }

// Add takes a fresh play of each build.
func (r *Replays) Add(change, release measure.Figures) {
	r.change, r.release = append(r.change, change), append(r.release, release)
	current := slices.IndexFunc(looks, func(l look) bool { return l.replays == len(r.change) })
	if current < 0 {
		return
	}
	keepsAll := r.Thorough && current < len(looks)-1
	var open []measure.Key
	for _, key := range r.open {
		change, release := valuesAt(key, r.change), valuesAt(key, r.release)
		if !isWorse(key.Measure, mean(change), mean(release)) {
			if keepsAll {
				open = append(open, key)
			}
			continue
		}
		if chance := chanceOfRanks(change, release); chance <= r.level {
			r.confirmed = append(r.confirmed, key)
		} else if keepsAll || chance <= looks[current].giveUpAbove {
			open = append(open, key)
		}
	}
	r.open = open
}

// Regression is a figure that the replays have confirmed as worse.
type Regression struct {
	measure.Key
	Change, Release float64 // These are the means.
	Replays         int
	Example         string // It is from the worst replay of the change.
}

// Regressions returns nothing if the suspects were chance.
func (r *Replays) Regressions() (all []Regression) {
	for _, key := range r.confirmed {
		change := valuesAt(key, r.change)
		worst := r.change[slices.Index(change, slices.Max(change))]
		all = append(all, Regression{
			Key: key, Change: mean(change), Release: mean(valuesAt(key, r.release)), Replays: len(change), Example: worst.At(key).Example,
		})
	}
	return all
}

func valuesAt(key measure.Key, plays []measure.Figures) (values []float64) {
	for _, figures := range plays {
		values = append(values, figures.At(key).Value)
	}
	return values
}

func mean(values []float64) float64 {
	var sum float64
	for _, value := range values {
		sum += value
	}
	return sum / float64(len(values))
}
