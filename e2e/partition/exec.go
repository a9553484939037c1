package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/apprun"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// errInconclusive is returned for an inconclusive run with --strict.
var errInconclusive = errors.New("inconclusive")

// defaultAfter gives an application time to recover, or to crash, after the fault is healed.
const defaultAfter = 3 * time.Second

type execFlags struct {
	clusterFlags
	app          apprun.Config
	lasts, after time.Duration
	logs, report string
}

func execCommand() *cobra.Command {
	var s execFlags
	cmd := &cobra.Command{
		Use:   "exec SCENARIO [flags] -- COMMAND [ARG...]",
		Short: "Run your own application through a scenario",
		Long: `Run your own application through a scenario.

It starts a cluster and runs COMMAND with ETCDCTL_ENDPOINTS set. --tls adds ETCDCTL_CACERT, ETCDCTL_CERT
and ETCDCTL_KEY, and --auth adds ETCDCTL_USER and ETCDCTL_PASSWORD. Once the command uses etcd, the fault
is injected into the member that it uses most, and later healed. The command's output and the fault
appear on one timeline. If the fault cannot hit a member that the command uses, the run is inconclusive.

  partition exec follower-cut -- etcdctl watch --prefix /
  partition exec leader-cut --gateway --check 'curl -fsS localhost:8080/ready' -- ./server

The scenarios restore and gateway-grpc-restore kill all members, and restore them from a snapshot with a
higher revision and a new cluster ID. Add --auth if your application has a password.

--check measures downtime. --invariant checks a condition that must always hold, such as that there is at
most one primary.

Exit status:
  0   The command succeeded, or was still running at the end.
  1   The command or --invariant failed, or --max-downtime was exceeded. With --max-downtime or --strict,
      the status is also 1 if --check was still failing at the end.
  2   The run could not start, --check or --invariant never passed, or the run was interrupted.
  3   The run was inconclusive, and --strict was given.`,
		RunE: func(cmd *cobra.Command, args []string) error { return s.run(cmd, args) },
	}
	f := cmd.Flags()
	s.register(f)
	f.BoolVar(&s.app.Gateway, "gateway", false, "put the gateway between the command and the cluster")
	f.StringVar(&s.app.Check, "check", "", "shell `command` that is polled to measure downtime; it exits with 0 while the application works")
	f.StringVar(&s.app.Invariant, "invariant", "", "shell `command` that is polled like --check, but must never fail once it has passed")
	f.DurationVar(&s.app.CheckTimeout, "check-timeout", time.Second, "timeout of each run of --check or --invariant; a timeout counts as a failure")
	f.DurationVar(&s.app.MaxDowntime, "max-downtime", 0, "fail if --check measures more downtime than this, or still fails at the end (default: no limit)")
	f.DurationVar(&s.app.StartTimeout, "start-timeout", 30*time.Second, "how long to wait until the command uses etcd, and until --check and --invariant pass")
	f.DurationVar(&s.app.WarmUp, "warm-up", time.Second, "how long the command uses etcd before the target of the fault is chosen")
	f.DurationVar(&s.lasts, "for", 0, "how long the fault lasts (default: the scenario's own duration)")
	f.DurationVar(&s.after, "after", 0, "how long the command keeps running after the fault is healed (default: 3s, unless the scenario sets its own time)")
	f.StringVar(&s.logs, "logs", "", "keep the members' logs and data under this `directory`")
	f.StringVar(&s.report, "report", "", "write index.html, with the verdict and the timeline, into this `directory`")
	f.BoolVar(&s.app.Strict, "strict", false, "fail if --check still fails at the end, and exit with 3 if the run is inconclusive")
	return cmd
}

func (s execFlags) run(cmd *cobra.Command, args []string) error {
	if cmd.ArgsLenAtDash() != 1 || len(args) < 2 {
		return errors.New("want one scenario and a command, as in: partition exec follower-cut -- ./server")
	}
	cfg, err := s.config(args[0], args[1:])
	if err != nil {
		return err
	}
	cfg.Out = cmd.OutOrStdout()
	if cfg.Options.Dir, err = s.makeDir(); err != nil {
		return err
	}
	if s.logs == "" {
		defer os.RemoveAll(cfg.Options.Dir)
	} else {
		defer fmt.Fprintln(cfg.Out, "logs:", cfg.Options.Dir)
	}
	if s.report != "" {
		page, err := s.createPage()
		if err != nil {
			return fmt.Errorf("--report %s: want a writable directory: %w", s.report, err)
		}
		defer page.Close()
		defer fmt.Fprintln(cfg.Out, "report:", page.Name())
		cfg.Page, cfg.Description = page, describeRun(cfg.Options)
	}
	killOrphans := apprun.AdoptOrphans()
	defer killOrphans()
	switch status, err := apprun.Run(cmd.Context(), cfg); {
	case cmd.Context().Err() != nil:
		return errors.New("interrupted")
	case status == scenario.Failed:
		return errFailed
	case status == scenario.Inconclusive && cfg.Strict:
		return errInconclusive
	default:
		return err
	}
}

// config validates all input before anything is started.
func (s execFlags) config(name string, command []string) (cfg apprun.Config, err error) {
	sc, isRestore, err := findForExec(name)
	if err != nil {
		return cfg, err
	}
	sc.For, sc.After = cmp.Or(s.lasts, sc.For), cmp.Or(s.after, sc.After, defaultAfter)
	if s.app.Gateway && sc.Gateway == nil { // A scenario with a gateway has a mode of its own.
		sc.GRPC = true
	}
	cfg = s.app
	cfg.Scenario, cfg.Command, cfg.HasPast = sc, command, isRestore
	cfg.Gateway = cfg.Gateway || sc.Gateway != nil || sc.GRPC
	if err := s.checkDurations(); err != nil {
		return cfg, err
	}
	if cfg.Options, err = s.options(); err != nil {
		return cfg, err
	}
	if cfg.Options.Topology == cluster.DNS && !cfg.Gateway {
		return cfg, errors.New("--topology dns: the command cannot resolve the test cluster's name; add --gateway, or use --topology lb")
	}
	if err := sc.Supported(cfg.Options); err != nil {
		return cfg, fmt.Errorf("%s: %w", name, err)
	}
	_, err = exec.LookPath(command[0])
	return cfg, err
}

// findForExec returns the scenario with that name, and whether it is one of [apprun.Restores].
func findForExec(name string) (sc scenario.Scenario, isRestore bool, err error) {
	hasName := func(sc scenario.Scenario) bool { return sc.Name == name }
	if i := slices.IndexFunc(apprun.Restores, hasName); i >= 0 {
		return apprun.Restores[i], true, nil
	}
	if i := slices.IndexFunc(scenario.List, hasName); i >= 0 {
		return scenario.List[i], false, nil
	}
	return sc, false, fmt.Errorf("no scenario is called %q: exec takes one name from 'partition list', or restore or gateway-grpc-restore", name)
}

func (s execFlags) checkDurations() error {
	for flag, d := range map[string]time.Duration{"for": s.lasts, "after": s.after, "warm-up": s.app.WarmUp, "max-downtime": s.app.MaxDowntime} {
		if d < 0 {
			return fmt.Errorf("--%s %v: must not be negative", flag, d)
		}
	}
	for flag, d := range map[string]time.Duration{"check-timeout": s.app.CheckTimeout, "start-timeout": s.app.StartTimeout} {
		if d <= 0 {
			return fmt.Errorf("--%s %v: want more than 0", flag, d)
		}
	}
	if s.app.MaxDowntime > 0 && s.app.Check == "" {
		return errors.New("--max-downtime needs --check, which measures the downtime")
	}
	return nil
}

// createPage runs before the cluster starts, so that a bad path fails at once and no earlier verdict remains.
func (s execFlags) createPage() (*os.File, error) {
	if err := os.MkdirAll(s.report, 0o755); err != nil {
		return nil, err
	}
	return os.Create(filepath.Join(s.report, "index.html"))
}

// makeDir returns a new directory with an absolute path, so that the command finds certificates from anywhere.
func (s execFlags) makeDir() (string, error) {
	parent, err := filepath.Abs(cmp.Or(s.logs, os.TempDir()))
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(parent, 0o755); err != nil {
		return "", err
	}
	return os.MkdirTemp(parent, "partition-")
}
