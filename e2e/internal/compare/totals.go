package compare

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/quorumwise/quorumwise/e2e/internal/measure"
)

// Totals compare the first plays of all seeds of a run.
type Totals struct {
	Seeds  []Seed
	Trades Trades
}

// deviations is how many standard deviations above chance a total may be. The normal distribution exceeds it in a share of
// falseAlarms, divided among all measures.
var deviations = math.Sqrt2 * math.Erfinv(1-2*falseAlarms/float64(len(measure.All)))

// Failures returns the measures that are worse beyond chance.
func (t Totals) Failures() []measure.Measure {
	return slices.DeleteFunc(slices.Clone(measure.All), func(m measure.Measure) bool { return t.score(m) <= deviations })
}

// score is a paired test, in standard deviations. Between equal builds, the difference in each seed is as likely to have
// either sign, and the variance of their sum is the sum of their squares.
func (t Totals) score(m measure.Measure) float64 {
	var sum, variance float64
	for _, seed := range t.Seeds {
		d := t.untradedDifference(m, seed)
		sum += d
		variance += d * d
	}
	if variance == 0 {
		return 0
	}
	return sum / math.Sqrt(variance)
}

func (t Totals) untradedDifference(m measure.Measure, seed Seed) float64 {
	if t.Trades.Cover(seed.Kinds, m) {
		return 0
	}
	return difference(m, seed.Change.Ours, seed.Release.Ours)
}

// difference is positive if the change is worse. It adds up logarithms of ratios, so that a seed which loses 600 watches by
// chance does not drown a hundred seeds which lose one more write.
func difference(m measure.Measure, change, release measure.Figures) (sum float64) {
	// Enough seeds would show any difference as significant, even one that nobody can notice.
	const noticeable = 0.1
	var seen []measure.Key
	for _, figure := range slices.Concat(change, release) {
		if figure.Measure != m || slices.Contains(seen, figure.Key) {
			continue
		}
		seen = append(seen, figure.Key)
		ratio := (change.At(figure.Key).Value + margin(m)) / (release.At(figure.Key).Value + margin(m))
		if d := math.Log(ratio); math.Abs(d) > noticeable {
			sum += d
		}
	}
	return sum
}

// String is a table for a terminal. The official client is the same in both builds, so its columns show what chance does.
func (t Totals) String() string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 3, ' ', 0)
	fmt.Fprintf(table, "%d seeds\tchange\trelease\tdeviations\tofficial client beside each\n", len(t.Seeds))
	for _, m := range measure.All {
		fmt.Fprintf(table, "%s\t%s\t%s\t%+.1f", label(m),
			overall(m, t.Seeds, ours),
			overall(m, t.Seeds, func(s Seed) measure.Figures { return s.Release.Ours }), t.score(m))
		if slices.Contains(measure.OfBothClients, m) {
			fmt.Fprintf(table, "\t%s, %s",
				overall(m, t.Seeds, official),
				overall(m, t.Seeds, func(s Seed) measure.Figures { return s.Release.Official }))
		}
		fmt.Fprintln(table)
	}
	table.Flush()
	for _, m := range t.Failures() {
		fmt.Fprintf(&text, "The totals are worse: %s, by %.1f standard deviations where %.1f are allowed. These seeds differ most:\n%s",
			m, t.score(m), deviations, t.mostDifferent(m))
	}
	return text.String()
}

// mostDifferent returns an indented line for each of the seeds that add most to a total.
func (t Totals) mostDifferent(m measure.Measure) (lines string) {
	const most = 5
	for _, seed := range highest(t.Seeds, most, func(s Seed) float64 { return t.untradedDifference(m, s) }) {
		lines += fmt.Sprintf("    %d: %s, and %s with the release\n", seed.Number, m.Format(seed.Change.Ours.Total(m)), m.Format(seed.Release.Ours.Total(m)))
	}
	return lines
}
