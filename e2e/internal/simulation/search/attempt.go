package search

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/internal/compare"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/measure"
	"github.com/quorumwise/quorumwise/e2e/internal/simulation"
	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// attempt is one play of a job.
type attempt struct {
	verdict.Attempt
	Skipped  bool          // Its doubt is the reason.
	Figures  *compare.Play // Only a seed has them, if it was played to its end.
	Timeline []simulation.Event
	logs     string // The directory, which is kept only after a finding or on request.
}

// playOnce plays a job in this program. It leaves logs in dir, and after a finding also the records.
func playOnce(t *testing.T, j job, dir string) attempt {
	var try scenario.Try
	var network *simulation.Network
	leaked := simulation.RunLeaking(t, func(t *testing.T, n *simulation.Network) {
		options := scenario.Options{Dir: dir, TLS: j.TLS, Auth: j.Auth, Topology: j.Topology}
		network, try = n, scenario.Once(virtual.With(t.Context(), n), j.scenario(), options)
	})
	a := attempt{
		Attempt: verdict.Attempt{Findings: network.Findings(), Doubts: try.Why},
		Skipped: try.Status == scenario.Skipped,
	}
	if j.isSeed() && (try.Status == scenario.Passed || try.Status == scenario.Failed) {
		a.Figures = &compare.Play{
			Ours: append(measure.Of(try.Play, load.Ours), network.Remarks()...), Official: measure.Of(try.Play, load.Official),
		}
	}
	if try.Status == scenario.Broken {
		a.Findings = append(a.Findings, judge.Finding{Rule: verdict.HarnessRule, Text: strings.Join(try.Why, "; ")})
	}
	if leaked != "" {
		a.Findings = append(a.Findings, judge.Finding{Rule: verdict.LeakRule, Text: "goroutines have outlived the run:\n" + leaked})
	}
	if len(a.Findings) > 0 || j.Keep {
		a.Timeline = timeline(network.Timeline(), try.Play, a.Broke(verdict.RecoveryRule) || a.Broke(verdict.HarnessRule))
		if records, err := json.Marshal(try.Play); err == nil {
			_ = os.WriteFile(filepath.Join(dir, "play.json"), records, 0o644) // The timeline has the most important ones.
		}
	}
	return a
}

// timeline adds the applications' losses to the events, and leaves out the start of the run. It ends with the
// workload unless toTheEnd is set.
func timeline(events []simulation.Event, p load.Play, toTheEnd bool) []simulation.Event {
	for _, client := range []string{load.Ours, load.Official} {
		events = append(events, losses(client, p.Apps[client])...)
	}
	slices.SortStableFunc(events, func(a, b simulation.Event) int { return a.At.Compare(b.At) })
	return slices.DeleteFunc(events, func(e simulation.Event) bool {
		return e.At.Before(p.Began) && !strings.Contains(e.What, "leader") || !toTheEnd && !p.Ended.IsZero() && e.At.After(p.Ended)
	})
}

// losses has an event for the first of each error of each kind of worker.
func losses(client string, records []load.Record) (events []simulation.Event) {
	type loss struct {
		kind habit.Kind
		text string
	}
	counts, places := map[loss]int{}, map[loss]int{}
	for _, r := range records {
		l := loss{habit.KindOf(r.Worker), lossIn(r)}
		if l.text == "" {
			continue
		}
		if r.Excepted != "" {
			l.text = fmt.Sprintf("(excepted: %s) %s", r.Excepted, l.text)
		}
		if counts[l]++; counts[l] == 1 {
			places[l] = len(events)
			events = append(events, simulation.Event{At: r.End, What: fmt.Sprintf("%s: %s, after %.3f s: %s", client, r.Worker, r.End.Sub(r.Begin).Seconds(), l.text)})
		}
	}
	for l, count := range counts {
		if count > 1 {
			events[places[l]].What += fmt.Sprintf(" (and %d more)", count-1)
		}
	}
	return events
}

func lossIn(r load.Record) string {
	switch r.What {
	case load.Lost:
		return "its lease is lost"
	case load.QuietEnded:
		return r.Value
	}
	return r.Err
}
