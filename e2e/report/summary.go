package report

import (
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// total is how one client fared in all scenarios.
type total struct {
	longestWait                                                        judge.Wait
	failedCalls, leasesLost, quietWatchesLost, eventsLost, overwritten int
}

func totalOf(results []scenario.Result, client string) (t total) {
	for _, r := range results {
		s := r.Last().Sums[client]
		if s.LongestWait.For > t.longestWait.For {
			t.longestWait = s.LongestWait
		}
		t.failedCalls += s.FailedCalls()
		t.leasesLost += s.LeasesLost
		play := r.Last().Play
		t.quietWatchesLost += len(judge.Losses(play.Apps[client], play)[judge.LostQuietWatches])
		t.eventsLost += s.EventsLost
		t.overwritten += s.Overwritten
	}
	return t
}

type summaryRow struct{ Label, Ours, Official string }

// group sums up the scenarios of the library or those of one mode of the gateway, whose guarantees differ.
type group struct {
	Title    string
	Ours     string // the heading of our column
	Tally    string
	Rows     []summaryRow
	Excepted []exceptedLoss
}

func groups(results []scenario.Result) (all []group) {
	var library, grpc, gateway []scenario.Result
	for _, r := range results {
		switch {
		case r.Scenario.GRPC:
			grpc = append(grpc, r)
		case r.Scenario.Gateway != nil:
			gateway = append(gateway, r)
		default:
			library = append(library, r)
		}
	}
	if len(library) > 0 {
		all = append(all, newGroup("Library", load.Ours, library))
	}
	if len(grpc) > 0 {
		all = append(all, newGroup("Gateway with --grpc", "gateway --grpc", grpc))
	}
	if len(gateway) > 0 {
		all = append(all, newGroup("Gateway", "gateway", gateway))
	}
	return all
}

func newGroup(title, ours string, results []scenario.Result) group {
	var excepted []exceptedLoss
	for _, r := range results {
		excepted = append(excepted, exceptedLosses(r)...)
	}
	return group{title, ours, tally(results), summaryRows(results, excepted), excepted}
}

func summaryRows(results []scenario.Result, excepted []exceptedLoss) []summaryRow {
	ours, official := totalOf(results, load.Ours), totalOf(results, load.Official)
	return []summaryRow{
		{"Longest wait", ours.longestWait.String(), official.longestWait.String()},
		{"Failed calls", markExcepted(ours.failedCalls, excepted, judge.FailedReads, judge.FailedWrites, judge.FailedLocks), fmt.Sprint(official.failedCalls)},
		{"Leases lost", markExcepted(ours.leasesLost, excepted, judge.LostLeases), fmt.Sprint(official.leasesLost)},
		{"Quiet watches lost", markExcepted(ours.quietWatchesLost, excepted, judge.LostQuietWatches), fmt.Sprint(official.quietWatchesLost)},
		{"Events lost", fmt.Sprint(ours.eventsLost), fmt.Sprint(official.eventsLost)},
		{"Keys hit by late writes", fmt.Sprint(ours.overwritten), fmt.Sprint(official.overwritten)},
	}
}

// tally counts the results by status, as in "7 passed, 1 skipped".
func tally(results []scenario.Result) string {
	var parts []string
	counts := count(results)
	for _, status := range []scenario.Status{scenario.Passed, scenario.Failed, scenario.Broken, scenario.Inconclusive, scenario.Skipped} {
		if n := counts[status]; n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", status))
		}
	}
	return strings.Join(parts, ", ")
}

// Summary compares the library and the gateway's modes with the official client, as one table each for a terminal.
func Summary(results []scenario.Result) string {
	var text strings.Builder
	for _, g := range groups(results) {
		table := tabwriter.NewWriter(&text, 0, 0, 3, ' ', 0)
		fmt.Fprintf(table, "%s: %s\t%s\t%s\n", g.Title, g.Tally, g.Ours, load.Official)
		for _, row := range g.Rows {
			fmt.Fprintf(table, "%s\t%s\t%s\n", row.Label, row.Ours, row.Official)
		}
		table.Flush()
		for _, e := range g.Excepted {
			fmt.Fprintln(&text, e)
		}
		fmt.Fprintln(&text)
	}
	return fmt.Sprintf("%sScenarios: %s.", &text, tally(results))
}

// Headline gives the figures of [Summary] on one line.
func Headline(results []scenario.Result) string {
	var text strings.Builder
	for _, g := range groups(results) {
		for _, row := range g.Rows {
			fmt.Fprintf(&text, "%s: %s %s, %s %s. ", row.Label, g.Ours, row.Ours, load.Official, row.Official)
		}
	}
	return fmt.Sprintf("%sScenarios: %s.", &text, tally(results))
}

// Line formats one result for a terminal. The first line has the status, the scenario's name and both clients' figures.
// An indented line follows for each reason why an attempt did not pass.
func Line(r scenario.Result) string {
	last := r.Last()
	line := fmt.Sprintf("%-12s  %-28s", r.Status, r.Scenario.Name)
	if len(last.Sums) == 2 {
		ours, official := last.Sums[load.Ours], last.Sums[load.Official]
		line += fmt.Sprintf("  waited %s, official client %s;  failed calls %d / %d;  leases lost %d / %d",
			ours.LongestWait, official.LongestWait, ours.FailedCalls(), official.FailedCalls(), ours.LeasesLost, official.LeasesLost)
	}
	for i, t := range r.Tries {
		for _, why := range t.Why {
			first, _, _ := strings.Cut(why, "\n")
			if len(r.Tries) > 1 {
				first = fmt.Sprintf("attempt %d: %s", i+1, first)
			}
			line += "\n    " + first
		}
	}
	return line
}
