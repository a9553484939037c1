// Package search is for contributors, and plays seeds and named scenarios in the simulation. It repeats those that
// fail. The scenarios, the workload and the judge are those of "partition run". Its test is the command line, because
// only a test can make a bubble. main_test.go has the flags, and docs/dev/testing.md has examples.
//
// The attempts run in copies of the test program. A bubble that panics or stands still then ends only its copy.
//
// [verdict.Simulation] decides what the attempts of a seed or scenario amount to:
//
//   - "failed" fails the test. An attempt has violated safety or recovery, lost something where a failover was
//     possible, leaked goroutines, panicked or stopped virtual time, or three quarters of the repeats have broken
//     the same rule.
//   - "inconclusive" means that three attempts of a named scenario could not be judged. It fails the test too.
//   - "skipped" means that the scenario needs real processes.
//
// With -against, another build of this test plays each seed too, and package compare judges the two (comparison.go).
// The script .ci/compare makes that build.
package search

import (
	"fmt"
	"iter"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// job is a named scenario, or else a seed.
type job struct {
	Seed     uint
	Scenario string
	deployment
	Keep bool // Its timeline is printed and its logs are kept, even without a finding.
}

// deployment combines with any named scenario. A seed draws its own.
type deployment struct {
	TLS, Auth bool
	Topology  cluster.Topology
}

func (j job) isSeed() bool { return j.Scenario == "" }

func (j job) scenario() scenario.Scenario {
	if j.isSeed() {
		return scenario.FromSeed(j.Seed)
	}
	return scenario.List[slices.IndexFunc(scenario.List, func(sc scenario.Scenario) bool { return sc.Name == j.Scenario })]
}

func (j job) name() string { return j.scenario().Name }

func (j job) about() string {
	if j.isSeed() {
		return strings.ReplaceAll(draw.Simulated(j.Seed).String(), ". ", ".\n")
	}
	return j.scenario().About
}

// flags choose this job alone.
func (j job) flags() string {
	if j.isSeed() {
		return fmt.Sprint("-seeds ", j.Seed)
	}
	flags := "-scenarios " + j.Scenario
	if j.TLS {
		flags += " -tls"
	}
	if j.Auth {
		flags += " -auth"
	}
	if j.Topology != "" {
		flags += " -topology " + string(j.Topology)
	}
	return flags
}

// maxSeeds keeps a mistyped range from taking all memory.
const maxSeeds = 1_000_000

// seedJobs takes a list such as "6,10-19".
func seedJobs(list string) (jobs []job, err error) {
	for entry := range strings.SplitSeq(list, ",") {
		from, to, isRange := strings.Cut(entry, "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.ParseUint(from, 10, 32)
		last, lastErr := strconv.ParseUint(to, 10, 32)
		if firstErr != nil || lastErr != nil || last < first || last-first >= maxSeeds {
			return nil, fmt.Errorf("-seeds %q: want seeds and ranges of up to a million, such as 6,10-19", entry)
		}
		for seed := first; seed <= last; seed++ {
			jobs = append(jobs, job{Seed: uint(seed)})
		}
	}
	return jobs, nil
}

// scenarioJobs takes a list of patterns, such as "gateway-*,follower-cut", "quick" or "all".
func scenarioJobs(list string, d deployment) (jobs []job, err error) {
	if err := d.Topology.Validate(); err != nil {
		return nil, err
	}
	for pattern := range strings.SplitSeq(list, ",") {
		before := len(jobs)
		for _, sc := range scenario.List {
			if matches, _ := path.Match(pattern, sc.Name); matches || pattern == "all" || pattern == "quick" && sc.Quick {
				jobs = append(jobs, job{Scenario: sc.Name, deployment: d})
			}
		}
		if len(jobs) == before {
			return nil, fmt.Errorf("-scenarios %q: no scenario is called so: see 'partition list'; 'follower-*' matches several", pattern)
		}
	}
	return jobs, nil
}

// consecutiveSeeds yields seeds until the budget is spent, and at least one.
func consecutiveSeeds(first uint, budget time.Duration) iter.Seq[job] {
	return func(yield func(job) bool) {
		for seed, end := first, time.Now().Add(budget); yield(job{Seed: seed}) && time.Now().Before(end); {
			seed++
		}
	}
}
