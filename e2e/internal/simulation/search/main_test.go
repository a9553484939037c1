package search

import (
	"errors"
	"flag"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/compare"
	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
)

// fewSeeds are played without a flag. They are quick, and between them draw most kinds of deployment.
const fewSeeds = "259,370,1138"

var (
	seeds     = flag.String("seeds", "", "play these `seeds`, such as 6,10-19; with -search, the first seed, which is otherwise random")
	budget    = flag.Duration("search", 0, "start consecutive seeds for this long; it needs -timeout 0")
	scenarios = flag.String("scenarios", "", "play the named scenarios that match these `patterns`, such as 'gateway-*,follower-cut', or all")
	withTLS   = flag.Bool("tls", false, "play named scenarios with TLS")
	withAuth  = flag.Bool("auth", false, "play named scenarios with passwords")
	topology  = flag.String("topology", "", "play named scenarios with this `topology`, as in partition run")

	keep     = flag.Bool("keep", false, "print the timeline and keep the logs of each attempt, even without a finding")
	parallel = flag.Int("workers", runtime.GOMAXPROCS(0), "how many attempts run at the same time")
	repeats  = flag.Int("repeats", 4, "how often at most to play a seed or scenario again after a finding")

	// The script .ci/compare sets these.
	against         = flag.String("against", "", "compare the seeds with this `commit`")
	releaseProgram  = flag.String("against-program", "", "the `path` of this test, built with the product of that commit")
	tradesFile      = flag.String("trades", "", "the `file` that says what may be worse than in that commit")
	onlyRegressions = flag.Bool("only-regressions", false, "pass a seed in which that commit does not always recover either")
)

func TestSimulation(t *testing.T) {
	if os.Getenv(workerVariable) != "" {
		serve(t, playOnce)
		return
	}
	jobs, err := chosenJobs()
	if err != nil {
		t.Fatal(err)
	}
	s := search{workerTest: t.Name(), releaseProgram: *releaseProgram, workers: *parallel, policy: verdict.Simulation(*repeats), out: os.Stdout}
	if s.dir, err = os.MkdirTemp("", "simulation-"); err != nil {
		t.Fatal(err)
	}
	defer os.Remove(s.dir) // It stays if it has logs.
	if *keep {
		jobs = keeping(jobs)
	}
	if *against != "" {
		compareWithRelease(t, s, jobs)
		return
	}
	results, err := s.run(t.Context(), jobs)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(results, func(r result) bool { return r.outcome != skipped }) {
		t.Skip("every scenario needs real processes")
	}
	if slices.ContainsFunc(results, result.failsTest) {
		t.Fail()
	}
}

func compareWithRelease(t *testing.T, s search, jobs iter.Seq[job]) {
	text, err := os.ReadFile(*tradesFile)
	if err != nil {
		t.Fatal(err)
	}
	trades, err := compare.ParseTrades(string(text))
	if err != nil {
		t.Fatalf("the trades: %v", err)
	}
	c := comparison{search: s, commit: *against, trades: trades, onlyRegressions: *onlyRegressions}
	if passed, err := c.run(t.Context(), slices.Collect(jobs)); err != nil {
		t.Fatal(err)
	} else if !passed {
		t.Fail()
	}
}

func keeping(jobs iter.Seq[job]) iter.Seq[job] {
	return func(yield func(job) bool) {
		jobs(func(j job) bool {
			j.Keep = true
			return yield(j)
		})
	}
}

func chosenJobs() (iter.Seq[job], error) {
	d := deployment{TLS: *withTLS, Auth: *withAuth, Topology: cluster.Topology(*topology)}
	switch {
	case flag.NArg() > 0:
		return nil, fmt.Errorf("%q: separate seeds and scenarios by commas", flag.Arg(0))
	case *parallel < 1 || *repeats < 0 || *budget < 0:
		return nil, fmt.Errorf("-workers %d, -repeats %d, -search %v: want at least one worker, and no negative number", *parallel, *repeats, *budget)
	case d != deployment{} && *scenarios == "":
		return nil, errors.New("-tls, -auth and -topology are drawn by each seed: give them with -scenarios")
	case *against != "" && (*releaseProgram == "" || *seeds == "" || *scenarios != "" || *budget > 0):
		return nil, errors.New("a comparison takes -seeds, and neither -scenarios nor -search: run it with .ci/compare")
	case *budget > 0:
		return searchJobs()
	case *seeds == "" && *scenarios == "":
		jobs, err := seedJobs(fewSeeds)
		return slices.Values(jobs), err
	}
	var named, seeded []job
	var namedErr, seededErr error
	if *scenarios != "" {
		named, namedErr = scenarioJobs(*scenarios, d)
	}
	if *seeds != "" {
		seeded, seededErr = seedJobs(*seeds)
	}
	return slices.Values(slices.Concat(named, seeded)), errors.Join(namedErr, seededErr)
}

func searchJobs() (iter.Seq[job], error) {
	if *scenarios != "" {
		return nil, errors.New("-search draws its own scenarios: leave -scenarios out")
	}
	if *seeds == "" {
		return consecutiveSeeds(rand.UintN(1e9), *budget), nil
	}
	first, err := seedJobs(*seeds)
	if err != nil || len(first) != 1 {
		return nil, fmt.Errorf("-seeds %q: with -search, give only the first seed", *seeds)
	}
	return consecutiveSeeds(first[0].Seed, *budget), nil
}
