package scenario

import (
	"os"
	"path/filepath"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quorumwise/quorumwise/e2e/internal/logged"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// logFindings returns what the log of a finished seed misstates. Only a simulated seed is checked: a busy machine causes
// faults of its own, and a gateway that is killed writes no last summary. endedBefore is [endedSoFar] before the run.
func (r *run) logFindings(endedBefore int) ([]string, error) {
	if r.options.simulation == nil || r.scenario.plan == nil {
		return nil, nil
	}
	name := Hosts[load.Ours] + ".log"
	if r.scenario.Gateway != nil {
		name = "gateway.log"
	}
	text, err := os.ReadFile(filepath.Join(r.options.Dir, name))
	if err != nil {
		return nil, err
	}
	facts := r.facts
	facts.Plan, facts.Relay = *r.scenario.plan, r.scenario.usesRelay()
	return logged.Parse(string(text)).Check(logged.Truth{Facts: facts, Play: r.play, Ended: endedSoFar() - endedBefore}), nil
}

// endedSoFar sums up the counter of ended calls and streams. A process runs one simulation at a time.
func endedSoFar() (sum int) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(incident.Metrics()...)
	families, _ := registry.Gather() // Counters cannot fail.
	for _, family := range families {
		for _, series := range family.GetMetric() {
			if family.GetName() == "quorumwise_client_ended_total" {
				sum += int(series.GetCounter().GetValue())
			}
		}
	}
	return sum
}
