package scenario

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// startWorkload starts the observer and both applications, and waits until they work.
func (r *run) startWorkload(ctx context.Context) (err error) {
	plan := r.scenario.plan
	if plan != nil && plan.Rest() > 0 {
		r.pace = habit.NewPace()
	}
	if r.observer, err = startObserver(ctx, r.Cluster, r.pace, plan); err != nil {
		return err
	}
	if r.aimed, err = r.scenario.firstMember()(ctx, r.Stage); err != nil {
		return err
	}
	r.play.Began = time.Now()
	if plan != nil {
		return r.startDrawnApps(ctx)
	}
	r.observer.writers.Go(r.observer.compactPeriodically)
	if r.options.Topology.Shared() {
		return r.startBehindOneEndpoint(ctx)
	}
	return r.startApps(ctx, load.Ours, load.Official)
}

func (r *run) stopWorkload() {
	for _, app := range r.Apps {
		app.Kill()
	}
	if r.gateway != nil {
		r.gateway.Kill()
	}
	if r.observer != nil {
		r.observer.close()
	}
}

// firstMember is where a client with only one connection has to be for the scenario to show anything.
func (sc Scenario) firstMember() Target {
	switch {
	case sc.Gateway != nil && sc.Writers == 0:
		return sc.Gateway
	case sc.Hits == HitsLeader:
		return leader
	}
	return follower
}

// startBehindOneEndpoint starts the applications in turn, so that the first connection of each goes
// to the member that the fault will hit.
func (r *run) startBehindOneEndpoint(ctx context.Context) error {
	// Discovery opens connections that would disturb the round robin, so ours starts last. A relay
	// chooses its own member, so it starts first and the fault follows its choice.
	order := []string{load.Official, load.Ours}
	if r.scenario.usesRelay() {
		slices.Reverse(order)
	}
	for _, client := range order {
		if err := r.Cluster.SetTargets(r.aimedFirst(r.Cluster.Members())...); err != nil {
			return err
		}
		if err := r.startApps(ctx, client); err != nil {
			return err
		}
		if err := r.aimAtWatchOf(ctx, r.Apps[order[0]]); err != nil {
			return err
		}
	}
	return nil
}

// aimAtWatchOf aims the fault at the member of the application's latest quiet watch, if it has one.
func (r *run) aimAtWatchOf(ctx context.Context, app *load.App) error {
	for _, record := range slices.Backward(app.Records()) {
		for _, m := range r.Cluster.Members() {
			if record.What == load.QuietOpened && record.Value == fmt.Sprintf("%x", m.ID()) {
				return r.Aim(ctx, r.scenario, m)
			}
		}
	}
	return nil
}

func (r *run) startApps(ctx context.Context, clients ...string) error {
	for _, client := range clients {
		if err := r.startApp(ctx, client); err != nil {
			return err
		}
	}
	for _, client := range clients {
		if err := awaitFirstCall(ctx, r.Apps[client]); err != nil {
			return fmt.Errorf("the application (%s) did not start: %w", client, err)
		}
	}
	return nil
}

func (r *run) startApp(ctx context.Context, client string) (err error) {
	sc, host := r.scenario, Hosts[client]
	cfg := load.Config{
		Client: client, Prefix: "/" + host + "/", Writers: sc.Writers, Compare: sc.Compare,
		QuietRanges: sc.Before >= progressAge, Certs: r.certs, Auth: r.options.Auth,
		LockRPCs: sc.LockRPCs, LockDeadline: sc.lockDeadline, Profile: sc.profile,
	}
	if r.options.Topology.Shared() {
		cfg.Shared = withoutScheme(r.Cluster.Endpoints()[0])
		cfg.NameShims = r.options.hasBalancer() && sc.Drained // Behind a load balancer, only named shims announce a drain.
	}
	if sc.plan != nil {
		cfg.Profile = sc.plan.App
		cfg.Habits, cfg.LockDeadline = sc.plan.Habits, sc.plan.Habits.LockDeadline
		cfg.Habits.Pace = r.pace
		cfg.Profile.Target = r.aimed.ID()
		cfg.NameShims = r.options.hasBalancer() && sc.plan.Shims
	}
	// Where calls are slow, chance would decide whether an application's contenders take turns or wait for each
	// other, which takes ten times as long.
	cfg.Habits.Contended = sc.slowsCalls()
	cfg.Habits.Jobs = true
	if sc.Gateway != nil {
		cfg.Client = cmp.Or(sc.Client, load.Official)
	}
	if sc.Gateway != nil && client == load.Ours {
		cfg.GRPC = sc.GRPC
		if cfg.Gateway, err = r.startGateway(ctx, host); err != nil {
			return err
		}
	}
	app, err := load.Start(r.Network, host, r.aimedFirst(r.Cluster.Members()), cfg, filepath.Join(r.options.Dir, host+".log"))
	if err == nil {
		r.Apps[client] = app
	}
	return err
}

// slowsCalls reports whether a call can take longer than the pause between two.
func (sc Scenario) slowsCalls() bool {
	if sc.plan != nil {
		return sc.plan.IsDistant()
	}
	return sc.Needs == SlowDisks || sc.Needs == Delays
}

// startGateway returns the address of a gateway that prefers the scenario's member, or the leader
// if the scenario is about late writes. The preference concerns only relayed connections.
func (r *run) startGateway(ctx context.Context, host string) (address string, err error) {
	prefer := "first"
	if r.scenario.Writers > 0 {
		prefer = "leader"
	}
	var checkInterval time.Duration
	if plan := r.scenario.plan; plan != nil {
		prefer = "any" // The application reconnects until it is at the target.
		checkInterval = plan.App.CheckInterval
	}
	var url string
	r.gateway, url, err = r.StartGateway(ctx, host, filepath.Join(r.options.Dir, "gateway.log"), "--prefer", prefer, "--check-interval", checkInterval.String())
	return withoutScheme(url), err
}

func withoutScheme(url string) string {
	_, address, _ := strings.Cut(url, "://")
	return address
}

// awaitFirstCall waits for a success of the workers that start last, after all streams are open.
func awaitFirstCall(ctx context.Context, app *load.App) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute) // Thousands of watches are slow to create on a busy machine.
	defer cancel()
	succeeded := func(r load.Record) bool {
		return r.Err == "" && (strings.HasPrefix(r.Worker, "get") || strings.HasPrefix(r.Worker, "own"))
	}
	for !slices.ContainsFunc(app.Records(), succeeded) {
		select {
		case <-time.After(100 * time.Millisecond):
		case <-app.Done:
			return fmt.Errorf("it exited: %s", app.Output())
		case <-ctx.Done():
			records := app.Records()
			return fmt.Errorf("%w; its latest records: %+v", ctx.Err(), records[max(0, len(records)-3):])
		}
	}
	return nil
}
