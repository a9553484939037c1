package scenario

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"

	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Status is how a scenario went.
type Status string

// What a scenario can come to.
const (
	Passed       Status = "passed"
	Failed       Status = "failed"       // ours broke a promise
	Inconclusive Status = "inconclusive" // it has shown nothing, or the machine may have been too busy
	Skipped      Status = "skipped"      // it can't be played here
	Broken       Status = "broken"       // it could not be played to its end
)

// Result is a scenario and what came of it.
type Result struct {
	Scenario Scenario
	Status   Status
	Tries    []Try // further ones follow one that has shown nothing, or whose findings can be chance
}

// Try is one play of a scenario.
type Try struct {
	Play   load.Play
	Sums   map[string]judge.Summary // by client
	Status Status
	Why    []string // one sentence each

	Exceptions []Exception // those that have applied to a loss; each record of Play names its own

	findings []judge.Finding
}

// Late reports whether the try failed only on timing, which a busy machine can cause.
func (t Try) Late() bool {
	return len(t.findings) > 0 && !slices.ContainsFunc(t.findings, func(f judge.Finding) bool { return f.Rule != verdict.TimingRule })
}

// Last is the try that counts.
func (r Result) Last() Try { return r.Tries[len(r.Tries)-1] }

// Run plays a scenario and judges it. What is not a matter of safety gets a second chance.
func Run(ctx context.Context, sc Scenario, o Options) Result {
	r := Result{Scenario: sc}
	if err := sc.Supported(o); err != nil {
		r.Status, r.Tries = Skipped, []Try{{Status: Skipped, Why: []string{err.Error()}}}
		return r
	}
	dir := o.Dir
	for final := false; !final; {
		o.Dir, _ = os.MkdirTemp(dir, sc.Name+"-") // Once says what is wrong with the directory
		t := Once(ctx, sc, o)
		if t.Status == Passed {
			os.RemoveAll(o.Dir)
		} else if text, err := json.Marshal(t.Play); err == nil {
			os.WriteFile(filepath.Join(o.Dir, "play.json"), text, 0o644) // beside the logs
		}
		r.Tries = append(r.Tries, t)
		r.Status, final = sc.status(r.Tries)
		final = final || ctx.Err() != nil
	}
	return r
}

// Once plays a scenario once and judges it.
func Once(ctx context.Context, sc Scenario, o Options) Try {
	if o.simulation = virtual.From(ctx); o.simulation != nil {
		return sc.simulate(ctx, o)
	}
	return sc.attempt(ctx, o)
}

func (sc Scenario) attempt(ctx context.Context, o Options) Try {
	r, err := play(ctx, sc, o)
	if err != nil {
		return Try{Play: r.play, Status: Broken, Why: []string{err.Error()}}
	}
	r.facts.Simulated, r.facts.Target = o.simulation != nil, r.aimed.ID()
	return sc.judge(r.play, r.facts)
}
