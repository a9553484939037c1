package compare

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/measure"
)

// worstSeeds is how many seeds the report names.
const worstSeeds = 10

// OfficialReport compares the two applications of the change, without any exception.
func OfficialReport(seeds []Seed) string {
	var text strings.Builder
	fmt.Fprintln(&text, "Against the official client. This report fails nothing.")
	writeMeasures(&text, seeds)
	fmt.Fprintln(&text)
	writeKinds(&text, seeds)
	worst := highest(seeds, worstSeeds, excessLosses)
	if len(worst) > 0 {
		fmt.Fprintln(&text, "\nThe seeds in which we have lost most beyond the official client:")
	}
	for _, seed := range worst {
		writeSeed(&text, seed)
	}
	return text.String()
}

func ours(s Seed) measure.Figures     { return s.Change.Ours }
func official(s Seed) measure.Figures { return s.Change.Official }

func excessLosses(s Seed) float64 {
	return ours(s).Total(measure.Losses...) - official(s).Total(measure.Losses...)
}

func writeMeasures(out io.Writer, seeds []Seed) {
	table := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintf(table, "%d seeds\tquorumwise\tofficial client\n", len(seeds))
	for _, m := range measure.OfBothClients {
		fmt.Fprintf(table, "%s\t%s\t%s\n", label(m), overall(m, seeds, ours), overall(m, seeds, official))
	}
	table.Flush()
}

// writeKinds counts a seed with several kinds of fault in the row of each.
func writeKinds(out io.Writer, seeds []Seed) {
	table := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "Seeds in which we have lost\tless\tas much\tmore\tlosses\tofficial client\tmean wait\tofficial client")
	writeRow(table, "all", seeds)
	for _, kind := range draw.Kinds {
		withKind := slices.DeleteFunc(slices.Clone(seeds), func(s Seed) bool { return !slices.Contains(s.Kinds, kind) })
		if len(withKind) > 0 {
			writeRow(table, string(kind), withKind)
		}
	}
	table.Flush()
}

func writeRow(table io.Writer, name string, seeds []Seed) {
	const less, asMuch, more = -1, 0, +1
	counts := map[int]int{}
	var ourLosses, officialLosses float64
	for _, seed := range seeds {
		counts[cmp.Compare(excessLosses(seed), 0)]++
		ourLosses += ours(seed).Total(measure.Losses...)
		officialLosses += official(seed).Total(measure.Losses...)
	}
	fmt.Fprintf(table, "%s\t%d\t%d\t%d\t%.0f\t%.0f\t%s\t%s\n", name, counts[less], counts[asMuch], counts[more],
		ourLosses, officialLosses, overall(measure.Wait, seeds, ours), overall(measure.Wait, seeds, official))
}

// writeSeed names the faults, and the figure that has contributed most.
func writeSeed(out io.Writer, seed Seed) {
	worst := highest(ours(seed), 1, func(f measure.Figure) float64 {
		if !slices.Contains(measure.Losses, f.Measure) {
			return 0
		}
		return f.Value - official(seed).At(f.Key).Value
	})[0]
	var kinds []string
	for _, kind := range seed.Kinds {
		kinds = append(kinds, string(kind))
	}
	fmt.Fprintf(out, "%d: %.0f losses against %.0f; %s\n    %s: %.0f against %.0f, such as %s\n",
		seed.Number, ours(seed).Total(measure.Losses...), official(seed).Total(measure.Losses...), strings.Join(kinds, ", "),
		worst.Key, worst.Value, official(seed).At(worst.Key).Value, worst.Example)
}
