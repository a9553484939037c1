package compare

import "github.com/quorumwise/quorumwise/e2e/internal/measure"

// Suspects returns the figures that look worse in a play of the change than in one of the release.
func Suspects(change, release measure.Figures) (keys []measure.Key) {
	for _, figure := range change {
		if isWorse(figure.Measure, figure.Value, release.At(figure.Key).Value) {
			keys = append(keys, figure.Key)
		}
	}
	return keys
}

// isWorse reports whether a difference is large enough to be worth replays. The totals judge the smaller ones.
func isWorse(m measure.Measure, change, release float64) bool {
	const factor = 1.5
	return change > factor*release+margin(m)
}

// margin is how much a figure has to rise at least.
func margin(m measure.Measure) float64 {
	switch m {
	case measure.Wait:
		return 0.3
	case measure.Latency:
		return 0.02
	case measure.Writes, measure.Locks, measure.LateWrites:
		return 1 // Chance decides whether a write is in flight when a fault begins. A read is repeated.
	}
	return 0.3 // This suspects a single loss.
}
