package scenario

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/recovery"
	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Options describe the environment of a run. All boolean options are off by default. [Scenario.Supported] reports
// whether a scenario can run with them.
type Options struct {
	// Hosts selects the network namespaces of [cluster.NewHosts] instead of the TCP proxies of [cluster.NewRelays].
	Hosts bool
	// Dir is an existing directory for data and logs. If it is empty, [Run] uses the system's temporary directory.
	// [Once] and [Setup] need a new directory for each call.
	Dir string
	// Etcd lists the etcd binaries, as in [cluster.Config.Etcd]. The default is the etcd that is linked into the
	// program.
	Etcd []string
	// Watch, if set, is called at the start of each phase. The scenario waits until it returns.
	Watch func(Moment, *Stage)

	// TLS makes the members and shims require mutual TLS.
	TLS bool
	// Auth enables etcd's password authentication.
	Auth bool
	// Topology says how clients find the members. The default is [cluster.List].
	Topology cluster.Topology
	// StandardPorts sets [cluster.Config.StandardPorts].
	StandardPorts bool

	simulation virtual.Network // It comes from the context, and is nil for real processes.
}

// Moment is a phase of a scenario.
type Moment int

// The phases of a scenario, in order.
const (
	// Calm is the warm-up before the fault.
	Calm Moment = iota
	// Faulty begins just before the fault is injected.
	Faulty
	// Healed is the recovery after the fault.
	Healed
	// Stopping begins just before the applications are stopped.
	Stopping
)

// run is one execution of a scenario.
type run struct {
	*Stage
	scenario Scenario
	observer *observer
	gateway  *cluster.Process // nil unless the scenario has one
	play     load.Play

	certsExpire time.Time // zero unless the applications' certificate expires before the fault

	pace    *habit.Pace // nil unless a simulated seed lets the applications rest
	resting bool
}

// play runs a scenario once: setup, fault, recovery check and collection.
func play(ctx context.Context, sc Scenario, o Options) (*run, error) {
	ctx, cancel := context.WithTimeout(ctx, sc.timeLimit())
	defer cancel()
	stage, err := Setup(ctx, sc, o)
	if err != nil {
		return &run{}, err
	}
	defer stage.Close()
	r := &run{Stage: stage, scenario: sc}
	defer r.stopWorkload()
	steps := []func(context.Context) error{
		r.givePast, r.startWorkload, r.warmUp, r.applyFault, r.endWorkload,
		r.allowConnections, r.applyLifeEvent, r.checkRecovery, r.collect,
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return r, err
		}
	}
	return r, nil
}

func (sc Scenario) timeLimit() time.Duration {
	limit := sc.Before + sc.For + sc.After + recovery.Timeout + 2*time.Minute
	if sc.life.Event != draw.NoLifeEvent {
		limit += maxLifeTime
	}
	if sc.plan != nil {
		limit = sc.plan.Timers.Scale(limit) + sc.plan.Rest() + 2*timeForScale(*sc.plan) + maxReconnectBackoff
	}
	return limit
}

func (r *run) announce(m Moment) {
	if r.options.Watch != nil {
		r.options.Watch(m, r.Stage)
	}
}

// warmUp lets the workload run without a fault, and then compacts the revisions at which its watches began.
func (r *run) warmUp(ctx context.Context) error {
	r.announce(Calm)
	if r.scenario.plan != nil {
		return r.applyLatent(ctx)
	}
	const severalWrites = 3 * beatInterval
	clock.Sleep(ctx, severalWrites)
	revision := r.observer.revision()
	clock.Sleep(ctx, max(r.scenario.Before, time.Second)-severalWrites)
	if err := r.observer.compact(ctx, revision); err != nil {
		return fmt.Errorf("compact before the fault: %w", err)
	}
	return nil
}

// applyFault injects the fault, heals it and lets the applications recover.
func (r *run) applyFault(ctx context.Context) error {
	term := r.observer.term()
	r.play.Fault = time.Now()
	r.note("the faults begin")
	r.announce(Faulty)
	act := r.scenario.Act
	if r.options.simulation != nil && r.scenario.plan != nil {
		act = r.injectDrawnFaults // Rests and events need more than the stage.
	}
	heal, err := act(ctx, r.Stage)
	if err != nil {
		return errors.Join(err, undo(heal))
	}
	clock.Sleep(ctx, r.scenario.For)
	if err := undo(heal); err != nil {
		return err
	}
	r.play.Healed = time.Now()
	r.note("the faults are over")
	r.announce(Healed)
	clock.Sleep(ctx, max(r.scenario.After, 2*time.Second))
	r.play.Elections = int(r.observer.term() - term)
	r.announce(Stopping)
	return nil
}
