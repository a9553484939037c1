package leaderloss

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// row is one client's total under one workload.
type row struct {
	letter   string
	workload *Workload
	client   Client
	faults   []fault.Kind
	limit    func(official, runs int) int // It is nil if the row is only printed.
}

var rows = []row{
	{"a", &PausingWriters, Library, faults, fifthOfOfficial},
	{"b", &PausingWriters, Gateway, faults, fifthOfOfficial},
	{"c", &Lockers, Library, []fault.Kind{fault.HostUnreachable}, threeInTenRuns},
	{"d", &BusyWriters, Library, faults, nil},
}

func fifthOfOfficial(official, _ int) int { return official / 5 }

// threeInTenRuns rounds up.
func threeInTenRuns(_, runs int) int { return (3*runs + 9) / 10 }

// Table selects what to measure.
type Table struct {
	Deployment Deployment
	Rows       string         // The letters of the rows, such as "ab".
	Faults     *regexp.Regexp // It selects faults by name.
	Runs       int            // Each fault runs this often, with consecutive seeds.
	FirstSeed  uint64
}

// Print prints the counts of each fault as they come, and then the totals. It returns an error if a run fails or a
// total exceeds its limit.
func (t Table) Print(out io.Writer, measure func(Run) (Counts, error)) error {
	chosen, err := t.chosenRows()
	if err != nil {
		return err
	}
	totals := map[*Workload]Counts{}
	for _, r := range chosen {
		if _, measured := totals[r.workload]; measured {
			continue
		}
		if totals[r.workload], err = t.printFaults(out, r, measure); err != nil {
			return err
		}
	}
	fmt.Fprintf(out, "| Total of %d runs per fault | Official client | quorumwise | Limit |\n|---|--:|--:|--:|\n", t.Runs)
	var violations []error
	for _, r := range chosen {
		name := fmt.Sprintf("(%s) %s, %s", r.letter, r.workload.name, r.client)
		official, ours, shownLimit := totals[r.workload][Official], totals[r.workload][r.client], "-"
		if r.limit != nil {
			limit := r.limit(official.Lost, t.Runs)
			shownLimit = strconv.Itoa(limit)
			if ours.Lost > limit {
				violations = append(violations, fmt.Errorf("%s: %v, want at most %d", name, ours, limit))
			}
		}
		fmt.Fprintf(out, "| %s | %v | %v | %s |\n", name, official, ours, shownLimit)
	}
	return errors.Join(violations...)
}

// chosenRows returns the selected rows with only their selected faults.
func (t Table) chosenRows() (chosen []row, err error) {
	if t.Runs < 1 || t.Rows == "" {
		return nil, fmt.Errorf("%d runs of the rows %q: want at least one run and one row", t.Runs, t.Rows)
	}
	for letter := range strings.SplitSeq(t.Rows, "") {
		i := slices.IndexFunc(rows, func(r row) bool { return r.letter == letter })
		if i < 0 {
			return nil, fmt.Errorf("row %q: want letters from a to d, such as ab", letter)
		}
		r := rows[i]
		r.faults = slices.DeleteFunc(slices.Clone(r.faults), func(k fault.Kind) bool { return !t.Faults.MatchString(string(k)) })
		if len(r.faults) == 0 {
			return nil, fmt.Errorf("%q matches no fault of row %s: select other faults or other rows", t.Faults, letter)
		}
		chosen = append(chosen, r)
	}
	return chosen, nil
}

func (t Table) printFaults(out io.Writer, r row, measure func(Run) (Counts, error)) (total Counts, err error) {
	fmt.Fprintf(out, "| %s | Official client | Library | %s |\n|---|--:|--:|--:|\n", r.workload.name, Gateway)
	for _, kind := range r.faults {
		var sum Counts
		for i := range uint64(t.Runs) {
			run := Run{Deployment: t.Deployment, Workload: *r.workload, Fault: kind, Seed: t.FirstSeed + i}
			counts, err := measure(run)
			if err != nil {
				return Counts{}, fmt.Errorf("row %s, fault %s, seed %d: %w", r.letter, kind, run.Seed, err)
			}
			sum = sum.Plus(counts)
		}
		fmt.Fprintf(out, "| %s | %v | %v | %v |\n", kind, sum[Official], sum[Library], sum[Gateway])
		total = total.Plus(sum)
	}
	fmt.Fprintln(out)
	return total, nil
}
