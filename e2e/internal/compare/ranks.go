package compare

import "slices"

// chanceOfRanks is the exact, one-sided Wilcoxon rank-sum test. It returns how likely the values of high would rank at least
// as high among all, if both samples had the same source. Ranks suit losses, which come in bursts of very different sizes.
// The exact tests of the usual libraries do not allow for ties, which most counts have.
func chanceOfRanks(high, low []float64) float64 {
	all := slices.Concat(high, low)
	// A value scores twice for each that is lower, and once for each that is equal. That is a whole number, even with ties.
	scores := make([]int, len(all))
	var observed, total int
	for i, value := range all {
		for _, other := range all {
			if other < value {
				scores[i]++
			}
			if other <= value {
				scores[i]++
			}
		}
		total += scores[i]
		if i < len(high) {
			observed += scores[i]
		}
	}

	// ways[n][sum] counts the choices of n values whose scores add up to sum.
	ways := make([][]float64, len(high)+1)
	for n := range ways {
		ways[n] = make([]float64, total+1)
	}
	ways[0][0] = 1
	for _, score := range scores {
		for n := len(high); n > 0; n-- {
			for sum := score; sum <= total; sum++ {
				ways[n][sum] += ways[n-1][sum-score]
			}
		}
	}

	var asHigh, choices float64
	for sum, count := range ways[len(high)] {
		choices += count
		if sum >= observed {
			asHigh += count
		}
	}
	return asHigh / choices
}
