package main

import (
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// searchFlags choose scenarios by seed instead of by name.
type searchFlags struct {
	budget time.Duration
	seeds  []uint
}

func (s *searchFlags) register(f *pflag.FlagSet) {
	f.DurationVar(&s.budget, "search", 0, "keep starting random scenarios, generated from consecutive seeds, for this long")
	f.UintSliceVar(&s.seeds, "seed", nil, "run the scenarios that these comma-separated `seeds` generate; with --search, start at this seed instead of a random one")
	f.Lookup("seed").DefValue = "" // The help would show "[]".
}

func (s searchFlags) enabled() bool { return s.budget != 0 || len(s.seeds) > 0 }

func (s searchFlags) validate(f *pflag.FlagSet) error {
	switch {
	case f.Changed("search") && s.budget <= 0:
		return fmt.Errorf("--search %v: want more than 0, such as 10m", s.budget)
	case !s.enabled():
		return nil
	case f.NArg() > 0:
		return fmt.Errorf("%q: --search and --seed draw their own scenarios; leave the name out, and separate seeds by commas", f.Arg(0))
	case s.budget > 0 && len(s.seeds) > 1:
		return fmt.Errorf("--seed %v: with --search, give only the first seed", s.seeds)
	case s.budget > 0 && f.Changed("repeat"):
		return errors.New("--repeat does not combine with --search: use it with --seed alone")
	}
	for _, name := range []string{"tls", "auth", "topology", "for"} {
		if f.Changed(name) {
			return fmt.Errorf("--%s is drawn by each seed: leave it out", name)
		}
	}
	return nil
}

// search yields consecutive seeds until the budget is spent, and at least one.
func (s runFlags) search() iter.Seq[job] {
	return func(yield func(job) bool) {
		seed := rand.UintN(1e9)
		if len(s.seeded.seeds) > 0 {
			seed = s.seeded.seeds[0]
		}
		for end := time.Now().Add(s.seeded.budget); yield(s.seedJob(seed)) && time.Now().Before(end); {
			seed++
		}
	}
}

func (s runFlags) seedJob(seed uint) job {
	sc := scenario.FromSeed(seed)
	args := []string{"partition", "run", "--seed", fmt.Sprint(seed)}
	if s.etcd != "" {
		args = append(args, "--etcd", s.etcd)
	}
	if s.network == "hosts" {
		args = append(args, "--network", s.network)
		sc.About += " This network adds no RTT."
	}
	if s.mix {
		args = append(args, "--version-mix")
	}
	const indent = "\n    "
	return job{sc, indent + strings.ReplaceAll(sc.About, ". ", "."+indent) + indent + "To repeat it: " + shellQuote(args)}
}
