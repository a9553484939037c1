package bench

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// failoverOf measures leader-cut with the given tries in place of real runs.
func failoverOf(t *testing.T, tries ...scenario.Try) (string, error) {
	var out strings.Builder
	c := Config{Runs: len(tries), Parallel: 1, Only: regexp.MustCompile("^leader-cut$"), Dir: t.TempDir(), Out: &out}
	err := measureFailover(t.Context(), c, failoverRows, func(context.Context, scenario.Scenario, scenario.Options) scenario.Try {
		next := tries[0]
		tries = tries[1:]
		return next
	})
	return out.String(), err
}

// watchSilentFor is a run in which the first two seconds have no leader.
func watchSilentFor(silence time.Duration) scenario.Try {
	fault := time.Unix(1000, 0)
	app := []load.Record{{Worker: "watch 0", What: load.Event, End: fault}}
	p := load.Play{Fault: fault, Ended: fault.Add(silence), Beats: []time.Time{fault}, Apps: map[string][]load.Record{load.Ours: app}}
	for at := 2 * time.Second; at < silence; at += 100 * time.Millisecond {
		p.Beats = append(p.Beats, fault.Add(at))
	}
	return scenario.Try{Status: scenario.Passed, Play: p, Sums: map[string]judge.Summary{load.Ours: judge.Sum(app, p, fault)}}
}

func TestOneFailedRunFailsTheFigure(t *testing.T) {
	passed := scenario.Try{Status: scenario.Passed}
	_, err := failoverOf(t, passed, scenario.Try{Status: scenario.Failed, Why: []string{"an event was lost"}}, passed)
	if err == nil || !strings.Contains(err.Error(), "an event was lost") {
		t.Errorf("error = %v, want the safety violation", err)
	}
}

func TestTableShowsMedianWallClockTime(t *testing.T) {
	table, err := failoverOf(t, watchSilentFor(3*time.Second), watchSilentFor(2100*time.Millisecond), watchSilentFor(2200*time.Millisecond))
	if want := "| leader-cut | 2.20 s (2.00) /"; err != nil || !strings.Contains(table, want) {
		t.Errorf("got %v and\n%s\nwant %q", err, table, want)
	}
}

func TestMedianAboveTheLimitFailsTheFigure(t *testing.T) {
	if _, err := failoverOf(t, watchSilentFor(3*time.Second)); err == nil || !strings.Contains(err.Error(), "watch waited 1s") {
		t.Errorf("error = %v, want the exceeded limit", err)
	}
}

func TestSelectingNoRowIsAnError(t *testing.T) {
	if _, err := selectRows(regexp.MustCompile("typo"), failoverRows); err == nil || !strings.Contains(err.Error(), `"follower-cut"`) {
		t.Errorf("error = %v, want the names of the rows", err)
	}
}
