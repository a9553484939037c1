// Package apprun is for "partition exec", and runs a user's application through one scenario.
package apprun

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
	"github.com/quorumwise/quorumwise/e2e/report"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// Config describes one run.
type Config struct {
	Scenario     scenario.Scenario
	Options      scenario.Options
	Command      []string
	Gateway      bool
	HasPast      bool   // The cluster gets a long Raft log and a restart before the application starts.
	Check        string // a shell command; empty for none
	Invariant    string // a shell command that must never fail; empty for none
	Strict       bool   // the check must pass at the end, even without MaxDowntime
	CheckTimeout time.Duration
	MaxDowntime  time.Duration // 0 for no limit
	StartTimeout time.Duration // until the application uses etcd and the check passes
	WarmUp       time.Duration // between that and choosing the member
	Out          io.Writer
	Page         io.Writer  // receives the HTML report; nil for none
	Description  report.Run // heads the report
}

const (
	setupTimeout = 2 * time.Minute
	// leadIn lets the shims resume their heartbeats before the fault.
	leadIn = 500 * time.Millisecond
	// stopGrace is how long the application has between SIGTERM and SIGKILL.
	stopGrace = 2 * time.Second

	gatewayMetricsPort = cluster.GatewayPort + 1
)

type run struct {
	Config
	stage    *scenario.Stage
	gateway  gateway
	launcher launcher
	timeline *timeline
	checkers []*checker
	outcome  outcome
}

// Run prints the timeline and the verdict, and returns Passed, Failed or Inconclusive. An error means that the
// run could not start or was interrupted. No process of the run is left when it returns.
func Run(ctx context.Context, cfg Config) (scenario.Status, error) {
	r := &run{Config: cfg, timeline: newTimeline(cfg.Out)}
	err := r.runOnCluster(ctx)
	status, reason := scenario.Broken, ""
	switch {
	case err == nil:
		status, reason = r.conclude()
	case ctx.Err() != nil:
		reason = "interrupted"
	default:
		reason = err.Error()
	}
	if cfg.Page != nil {
		if pageErr := r.writePage(cfg.Page, status, reason); pageErr != nil {
			return scenario.Broken, errors.Join(err, fmt.Errorf("write the report: %w", pageErr))
		}
	}
	return status, err
}

// runOnCluster starts the cluster and the gateway, and runs the application on them.
func (r *run) runOnCluster(ctx context.Context) (err error) {
	setup, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	r.Options.StandardPorts = true // Faults must also affect an application that discovers the members.
	if r.stage, err = scenario.Setup(setup, r.Scenario, r.Options); err != nil {
		return err
	}
	defer r.stage.Close()
	if r.HasPast {
		if err := fault.GivePast(setup, r.stage.Cluster, pastEntries); err != nil {
			return err
		}
	}
	certs, err := applicationCerts(r.stage.Cluster)
	if err != nil {
		return err
	}
	endpoints := r.stage.Cluster.Endpoints()
	if r.Gateway {
		gateway, url, err := r.startGateway(setup, certs)
		if err != nil {
			return err
		}
		defer gateway.Kill()
		endpoints = []string{url}
	}
	r.launcher = newLauncher(r.stage.Cluster, endpoints, certs, r.Options.Hosts)
	r.timeline.start = time.Now() // The cluster's start-up is not part of the timeline.
	r.timeline.eventf("starting the command with %s", r.launcher.endpointsVariable)
	return r.runApplication(ctx)
}

// startGateway returns the gateway and its URL, and notes how the meter can tell its checks from the application's calls.
func (r *run) startGateway(ctx context.Context, certs cluster.Certs) (*cluster.Process, string, error) {
	flags := []string{"--prefer", "first"}
	if r.gateway.isRelay = !r.Scenario.GRPC; r.Scenario.GRPC {
		address, err := r.stage.Cluster.Network().Listen(cluster.ClientHost, gatewayMetricsPort)
		if err != nil {
			return nil, "", err
		}
		flags, r.gateway.metricsURL = append(flags, "--metrics-listen", address), "http://"+address+"/metrics"
		if r.Options.TLS {
			// JSON calls with a password need the lent certificate to have no common name either.
			flags = append(flags, "--cert", certs.Cert, "--key", certs.Key)
		}
	}
	return r.stage.StartGateway(ctx, cluster.ClientHost, filepath.Join(r.Options.Dir, "gateway.log"), flags...)
}

// conclude evaluates the checks and prints the verdict.
func (r *run) conclude() (status scenario.Status, reason string) {
	fmt.Fprintln(r.Out)
	o := &r.outcome
	for _, c := range r.checkers {
		switch {
		case c.source == fromInvariant:
			o.violation = firstViolation(c.results)
		case o.faultAt.IsZero():
			o.downtime.downAtEnd = endsWithFailure(c.results) // Downtime counts only from the fault on.
		default:
			o.downtime = measureDowntime(c.results, o.faultAt, o.endAt, o.leaderless)
			fmt.Fprintln(r.Out, o.downtime)
		}
	}
	status, reason = o.verdict(r.MaxDowntime, r.Strict)
	fmt.Fprintf(r.Out, "%s: %s\n", status, reason)
	return status, reason
}

// runApplication runs the application until it exits or the scenario ends.
func (r *run) runApplication(ctx context.Context) error {
	meter, err := startMeter(ctx, r.stage.Cluster.Members(), r.gateway)
	if err != nil {
		return err
	}
	stdout, stderr := r.timeline.writer(fromStdout), r.timeline.writer(fromStderr)
	defer stdout.flush()
	defer stderr.flush()
	app, err := r.launcher.start(r.Command, stdout, stderr)
	if err != nil {
		return err
	}
	defer app.stop(stopGrace)
	r.stage.PauseApps = app.pause
	running, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(app.alive, cancel)()
	r.addChecker(fromCheck, r.Check)
	r.addChecker(fromInvariant, r.Invariant)
	for _, c := range r.checkers {
		c.start(running)
		defer c.stop()
	}

	err = r.runScenario(running, meter)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case app.alive.Err() != nil:
		r.outcome.exited, r.outcome.exitErr = true, app.err
		r.timeline.eventf("the command ended: %s", app.cmd.ProcessState)
		return nil // Its end cancelled the scenario, which explains err.
	}
	r.timeline.eventf("stopping the command")
	if errors.As(err, &r.outcome.missed) {
		return nil
	}
	return err
}

func (r *run) addChecker(from source, command string) {
	if command != "" {
		r.checkers = append(r.checkers, &checker{source: from, launcher: r.launcher, command: command, timeout: r.CheckTimeout, timeline: r.timeline})
	}
}

func (r *run) runScenario(ctx context.Context, meter *meter) error {
	target, err := r.aim(ctx, meter)
	if errors.As(err, new(missed)) {
		r.finishChecks()
	}
	if err != nil {
		return err
	}
	if err := meter.stop(); err != nil {
		return err
	}
	stopObserver, err := observeQuorum(ctx, r.stage.Cluster)
	if err != nil {
		return err
	}
	defer func() { r.outcome.endAt, r.outcome.leaderless = time.Now(), stopObserver() }()
	if !clock.Sleep(ctx, leadIn) {
		return ctx.Err()
	}
	if err := r.injectAndHeal(ctx, target); err != nil {
		return err
	}
	r.outcome.healedAt = time.Now()
	r.timeline.eventf("the fault is healed")
	clock.Sleep(ctx, r.Scenario.After)
	r.finishChecks()
	return nil
}

func (r *run) finishChecks() {
	for _, c := range r.checkers {
		c.finish()
	}
}

// aim finds the member that the application depends on most, and gives it the role that the scenario hits.
func (r *run) aim(ctx context.Context, meter *meter) (*cluster.Member, error) {
	for _, c := range r.checkers {
		if err := c.awaitPass(ctx, r.StartTimeout); err != nil {
			return nil, err
		}
	}
	if _, err := meter.awaitUse(ctx, r.StartTimeout); err != nil {
		return nil, err
	}
	clock.Sleep(ctx, r.WarmUp)
	busiest, err := meter.awaitUse(ctx, r.StartTimeout)
	if err != nil {
		return nil, err
	}
	// Calls that appear at the new leader may have gone there by chance. If that happens twice, they follow the leadership, as
	// the writes of quorumwise do. No follower can then be aimed at, and that is no fault of the application.
	var target *cluster.Member
	next := busiest
	for range 2 {
		target = next.member
		if next, err = r.aimAt(ctx, meter, target); err != nil {
			return nil, err
		}
		if next.member == target {
			r.timeline.eventf("the application uses %s (open streams: %d, calls: %d)", target.Name, next.streams, next.calls)
			return target, nil
		}
	}
	r.timeline.eventf("the application's calls follow the leader, so %s gets none; run a leader scenario as well", target.Name)
	return target, nil
}

// aimAt gives a member the role that the scenario hits. It then waits until the application uses that member or else the
// leader, because its use so far may have been a one-off at start-up.
func (r *run) aimAt(ctx context.Context, meter *meter, target *cluster.Member) (usage, error) {
	if err := r.stage.Aim(ctx, r.Scenario, target); err != nil {
		return usage{}, err
	}
	leader, err := r.stage.Cluster.Leader(ctx)
	if err != nil {
		return usage{}, err
	}
	if err := meter.reset(ctx); err != nil {
		return usage{}, err
	}
	if used, err := meter.awaitUse(ctx, r.StartTimeout, target, leader); err != nil || used.member == target {
		return used, err
	}
	clock.Sleep(ctx, r.WarmUp) // Calls that are spread over the members may only have reached the leader first.
	return meter.awaitUse(ctx, r.StartTimeout, target, leader)
}

func (r *run) injectAndHeal(ctx context.Context, target *cluster.Member) error {
	ctx, cancel := context.WithTimeout(ctx, r.Scenario.For+setupTimeout)
	defer cancel()
	r.outcome.faultAt = time.Now()
	r.timeline.eventf("fault %s: %s", r.Scenario.Name, r.Scenario.About)
	heal, err := r.Scenario.Act(ctx, r.stage)
	// A scenario that singles out no member affects the whole cluster or the application itself.
	if affected := r.stage.Affected(); len(affected) > 0 && !slices.Contains(affected, target) {
		r.outcome.missed = missed(fmt.Sprintf("the fault hit %s, but the application uses %s", affected[0].Name, target.Name))
	}
	if err == nil {
		clock.Sleep(ctx, r.Scenario.For)
	}
	if heal != nil {
		err = errors.Join(err, heal())
	}
	return errors.Join(err, ctx.Err())
}
