package scenario

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
	"github.com/quorumwise/quorumwise/e2e/internal/warned"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Status is the outcome of a scenario or of one attempt.
type Status string

// These are the possible outcomes.
const (
	// Passed means that all checks held.
	Passed Status = "passed"
	// Failed means that quorumwise violated a guarantee. In a named scenario, it can also have violated a time limit, or
	// the design goal of being no worse than the official client.
	Failed Status = "failed"
	// Inconclusive means that the run proves nothing, for example because the fault did not stall the official client
	// or the machine may have been overloaded.
	Inconclusive Status = "inconclusive"
	// Skipped means that the scenario cannot run with these options or on this system.
	Skipped Status = "skipped"
	// Broken means that the test harness could not finish the run.
	Broken Status = "broken"
)

// Result is the outcome of all attempts of one scenario.
type Result struct {
	// Scenario is the scenario that was run.
	Scenario Scenario
	// Status is the overall outcome.
	Status Status
	// Tries lists the attempts in order. [Run] returns at least one.
	Tries []Try
}

// Try is the result of one attempt to run a scenario.
type Try struct {
	// Play is the recorded history.
	Play load.Play
	// Sums holds each application's statistics under the key [load.Ours] or [load.Official]. It is nil if the attempt
	// was skipped or broken.
	Sums map[string]judge.Summary
	// Status is the outcome of this attempt.
	Status Status
	// Why lists the reasons why the attempt did not pass.
	Why []string

	findings []judge.Finding
	remarks  []verdict.Remark
}

// Last returns the last attempt.
func (r Result) Last() Try { return r.Tries[len(r.Tries)-1] }

// Run runs a scenario and checks its history. It makes another attempt if one was inconclusive, or failed in a way that
// chance or an overloaded machine can explain. A safety violation, or a client that stays stuck, fails the scenario at
// once. The logs and history of each attempt that did not pass stay in a subdirectory of [Options.Dir].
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

// Once makes a single attempt of a scenario and checks its history. Unlike [Run], it never retries, and the caller
// should first check [Scenario.Supported].
func Once(ctx context.Context, sc Scenario, o Options) Try {
	if o.simulation = virtual.From(ctx); o.simulation != nil {
		return sc.simulate(ctx, o)
	}
	return sc.attempt(ctx, o)
}

func (sc Scenario) attempt(ctx context.Context, o Options) Try {
	endedBefore := endedSoFar()
	r, err := play(ctx, sc, o)
	if err == nil {
		r.facts.FalseWarnings, err = r.falseWarnings()
	}
	if err == nil && sc.plan != nil && sc.plan.StreamLimit > 0 {
		r.facts.WarnedOfStreams, err = warned.Since(o.Dir, client.CauseStreamLimit)
	}
	if err == nil {
		r.facts.LogFindings, err = r.logFindings(endedBefore)
	}
	if err != nil {
		return Try{Play: r.play, Status: Broken, Why: []string{err.Error()}}
	}
	r.facts.Simulated = o.simulation != nil
	return sc.judge(r.play, r.facts)
}
