package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorumwise/quorumwise/e2e/report"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

type runFlags struct {
	clusterFlags
	seeded   searchFlags
	dir      string
	repeat   int
	parallel int
	lasts    time.Duration
}

func runCommand() *cobra.Command {
	var s runFlags
	cmd := &cobra.Command{
		Use: "run [PATTERN...]", Short: "Compare quorumwise with the official client in fault scenarios",
		Long: `Compare quorumwise with the official client in fault scenarios.

A PATTERN is a name from 'partition list', a glob such as 'leader-*', 'quick' for a short selection, or
'all', which is the default. --seed and --search run randomly generated scenarios instead.
'partition --help' explains the results and the exit status.`,
		Example: `  partition run quick --parallel 2 --report report
  partition run 'follower-disk-*' --network hosts
  partition run follower-mute --etcd ./etcd --version-mix`,
		RunE: func(cmd *cobra.Command, patterns []string) error { return s.run(cmd, patterns) },
	}
	f := cmd.Flags()
	s.register(f)
	s.seeded.register(f)
	f.StringVar(&s.dir, "report", "", "`directory` for the report and the members' logs (default: a new temporary directory)")
	f.IntVar(&s.repeat, "repeat", 1, "how many times to run each scenario")
	f.DurationVar(&s.lasts, "for", 0, "how long each fault lasts (default: the scenario's own duration)")
	f.IntVar(&s.parallel, "parallel", 1, "how many scenarios run at the same time; they share the CPUs")
	return cmd
}

func (s runFlags) run(cmd *cobra.Command, patterns []string) error {
	if err := s.seeded.validate(cmd.Flags()); err != nil {
		return err
	}
	chosen, err := s.jobs(patterns)
	if err != nil {
		return err
	}
	o, err := s.options()
	if err != nil {
		return err
	}
	jobs := slices.Values(slices.Repeat(chosen, s.repeat))
	p := &progress{out: cmd.OutOrStdout(), total: len(chosen) * s.repeat, began: time.Now()}
	if s.seeded.budget > 0 {
		jobs, p.total = s.search(), 0
	}
	results := play(cmd.Context(), jobs, o, s.parallel, p)
	page, err := report.WriteRun(o.Dir, describeRun(o), results)
	if err != nil {
		return err
	}
	if s.seeded.enabled() {
		fmt.Fprint(cmd.OutOrStdout(), "\n", officialReport(results))
	}
	fmt.Fprintf(cmd.OutOrStdout(), "\n%s\n%s\n", report.Summary(results), page)
	if cmd.Context().Err() != nil {
		return errors.New("interrupted")
	}
	if !report.Well(results) {
		return errFailed
	}
	return nil
}

// jobs returns the scenarios that the seeds or the patterns name.
func (s runFlags) jobs(patterns []string) (jobs []job, err error) {
	if s.seeded.enabled() {
		for _, seed := range s.seeded.seeds {
			jobs = append(jobs, s.seedJob(seed))
		}
		return jobs, nil
	}
	chosen, err := choose(patterns)
	for _, sc := range chosen {
		sc.For = cmp.Or(s.lasts, sc.For)
		jobs = append(jobs, job{Scenario: sc})
	}
	return jobs, err
}

// options validates the flags before anything is started, and creates the report directory.
func (s runFlags) options() (o scenario.Options, err error) {
	switch {
	case s.repeat < 1 || s.parallel < 1:
		return o, errors.New("--repeat and --parallel want 1 or more")
	case s.lasts < 0:
		return o, fmt.Errorf("--for %v: want more than 0", s.lasts)
	}
	if o, err = s.clusterFlags.options(); err != nil {
		return o, err
	}
	if s.dir == "" {
		s.dir, err = os.MkdirTemp("", "partition-")
	} else {
		err = os.MkdirAll(s.dir, 0o755)
	}
	if err != nil {
		return o, err
	}
	o.Dir, err = filepath.Abs(s.dir)
	return o, err
}
