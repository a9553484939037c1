package compare

import (
	"cmp"
	"slices"

	"github.com/quorumwise/quorumwise/e2e/internal/measure"
)

// This file has what the tables of the two comparisons share.

// label names what [overall] returns.
func label(m measure.Measure) string {
	if m.IsTime() {
		return "mean " + string(m)
	}
	return string(m)
}

// overall returns the sum of a count, or the mean of a time, for one application of each seed.
func overall(m measure.Measure, seeds []Seed, application func(Seed) measure.Figures) string {
	var sum float64
	for _, seed := range seeds {
		sum += application(seed).Total(m)
	}
	if m.IsTime() {
		return m.Format(sum / float64(len(seeds)))
	}
	return m.Format(sum)
}

// highest returns at most so many items with a positive score, beginning with the highest.
func highest[T Seed | measure.Figure](items []T, most int, score func(T) float64) []T {
	items = slices.DeleteFunc(slices.Clone(items), func(item T) bool { return score(item) <= 0 })
	slices.SortStableFunc(items, func(a, b T) int { return cmp.Compare(score(b), score(a)) })
	return items[:min(most, len(items))]
}
