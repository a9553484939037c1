package verdict

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Totals are the tallies of the named scenarios in a run. They take only the first judged attempt of each, because a later
// one is made only after a finding.
type Totals []Tally

// deviations is how many standard deviations above chance our losses may be. It takes at least ten plays to exceed that.
const deviations = 3

var judgedKinds = []loss.Kind{loss.Reads, loss.Writes, loss.Locks, loss.Watches, loss.QuietWatches, loss.Leases}

// judgedRows leaves out those of added workers and of chance that nobody has had.
func (t Totals) judgedRows() (rows []Row) {
	for _, of := range []part{standardPart, addedPart} {
		for _, kind := range judgedKinds {
			if row := rowOf(kind, of); of == standardPart || t.sum(row) != (Count{}) {
				rows = append(rows, row)
			}
		}
	}
	if t.sum(chanceLosses) != (Count{}) {
		rows = append(rows, chanceLosses)
	}
	return rows
}

func (t Totals) sum(row Row) (sum Count) {
	for _, tally := range t {
		c := tally.Losses[row]
		sum = Count{Ours: sum.Ours + c.Ours, Official: sum.Official + c.Official, Excepted: sum.Excepted + c.Excepted}
	}
	return sum
}

// Failures returns a sentence for each kind of which we have lost more than the official client, beyond exceptions and chance.
func (t Totals) Failures() (bad []string) {
	for _, row := range t.judgedRows() {
		if sum := t.sum(row); t.isWorseThanChance(row) {
			bad = append(bad, fmt.Sprintf("%s: %d without an exception, official client %d, which is no chance", row, sum.Ours-sum.Excepted, sum.Official))
		}
	}
	return bad
}

// isWorseThanChance is a paired test. Losses come in bursts, so its unit is the play: between equal clients, the
// difference in each is as likely to have either sign, and the variance of their sum is the sum of their squares.
func (t Totals) isWorseThanChance(row Row) bool {
	var sum, variance float64
	for _, tally := range t {
		c := tally.Losses[row]
		difference := float64(c.Ours - c.Excepted - c.Official)
		sum, variance = sum+difference, variance+difference*difference
	}
	return sum > deviations*math.Sqrt(variance)
}

// String is a table for a terminal, followed by the exceptions and the failures.
func (t Totals) String() string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 3, ' ', 0)
	fmt.Fprintf(table, "Totals of %d runs\t%s\tof those excepted\t%s\n", len(t), load.Ours, load.Official)
	for _, row := range append(t.judgedRows(), writesInElections, heldLocks) {
		sum := t.sum(row)
		fmt.Fprintf(table, "%s\t%d\t%d\t%d\n", row, sum.Ours, sum.Excepted, sum.Official)
	}
	table.Flush()
	for _, e := range exceptions {
		if line := t.describeUses(e.name); line != "" {
			fmt.Fprintln(&text, line)
		}
	}
	for _, why := range t.Failures() {
		fmt.Fprintln(&text, "The totals have failed:", why)
	}
	return text.String()
}

func (t Totals) describeUses(name Name) string {
	counts, plays := map[loss.Kind]int{}, map[int]bool{}
	for play, tally := range t {
		for _, use := range tally.Uses {
			if use.Exception == name {
				counts[use.Kind], plays[play] = counts[use.Kind]+use.Count, true
			}
		}
	}
	if len(plays) == 0 {
		return ""
	}
	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%s (%d)", kind, counts[kind]))
	}
	return fmt.Sprintf("Excepted in %d of %d because %s: %s", len(plays), len(t), name, strings.Join(parts, ", "))
}
