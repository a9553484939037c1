package gateway

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/client/gateway/internal/seeds"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// reviewInterval is how often spared connections are looked at again.
const reviewInterval = 100 * time.Millisecond

// follow passes the seeds to discovery and its members to the prober, and acts on what the prober
// finds, until ctx ends. It calls settled whenever the view is.
//
// The checks begin when needed is closed. Discovery begins at once, because by then the seeds may be down.
func (g *gateway) follow(ctx context.Context, given seeds.List, needed <-chan struct{}, settled func()) {
	var running sync.WaitGroup
	defer running.Wait()
	newSeeds := make(chan seeds.List)
	initial := given
	running.Go(func() { g.source().Follow(ctx, initial, newSeeds, g.log) })
	finder := g.openDiscovery(given.Endpoints())
	defer finder.Close()
	for idle := true; idle; {
		select {
		case <-ctx.Done():
			return
		case given = <-newSeeds:
			finder.SetEndpoints(given.Endpoints())
		case <-needed:
			idle = false
		}
	}

	var certificates badCertificates
	verdicts := make(chan badCertificates)
	running.Go(func() { g.inspectCertificates(ctx, verdicts) })
	probed := given.Endpoints()
	checker := g.openProber(probed)
	defer checker.Close()
	defer func() { g.setView(view{}, given, nil) }() // The metrics outlive the gateway.

	var logged []prober.Warning
	for {
		found, newMembers := finder.Result()
		if !slices.Equal(found.Endpoints, probed) {
			probed = found.Endpoints
			checker.SetEndpoints(probed)
		}
		snapshot, newSnapshot := checker.Snapshot()
		current := newView(snapshot, found, g.Config).withCertificates(certificates)
		logged = g.logNewWarnings(logged, found, certificates)
		g.setView(current, given, probed)
		finder.Observe(snapshot)
		if g.isSettled(current) {
			settled()
		}
		var review <-chan time.Time
		if spared := g.eject(); spared {
			review = time.After(reviewInterval)
		}
		select {
		case <-ctx.Done():
			return
		case given = <-newSeeds:
			finder.SetEndpoints(given.Endpoints())
		case certificates = <-verdicts:
		case <-newMembers:
		case <-newSnapshot:
		case <-review:
		}
	}
}

// logNewWarnings is for those that neither the prober nor discovery logs. It returns the current ones.
func (g *gateway) logNewWarnings(logged []prober.Warning, found *discovery.Result, certificates badCertificates) []prober.Warning {
	current := certificates.warnings()
	if g.GRPC != nil {
		current = forRelayed(slices.Concat(current, found.Warnings))
	}
	for _, w := range current {
		if !slices.Contains(logged, w) {
			g.log.Warn(w.Detail, "cause", w.Cause, "remedy", w.Remedy)
		}
	}
	return current
}

func (c Config) discoveryMode() discovery.Mode {
	switch {
	case c.Cluster:
		return discovery.Always
	case c.NoDiscovery:
		return discovery.Off
	}
	return discovery.Auto
}

// identity shares no prober or discovery with others, because the dialer is this gateway's own.
func (g *gateway) identity() string { return fmt.Sprintf("gateway %p", g) }

func (g *gateway) openDiscovery(endpoints []prober.Endpoint) *discovery.Handle {
	log := g.log
	if g.GRPC != nil {
		log = slog.New(slog.DiscardHandler) // Its warnings matter only once something is relayed, and follow logs them then.
	}
	return discovery.Open(discovery.Config{
		Endpoints: endpoints, Mode: g.discoveryMode(), NoPinning: true,
		Credentials: g.Credentials, Dial: g.dial, Identity: g.identity(), Login: g.login, Logger: log,
	})
}

func (g *gateway) openProber(endpoints []prober.Endpoint) *prober.Handle {
	log := g.log
	if g.GRPC != nil {
		log = log.With("for", "relay") // The picker logs its own view of the same members.
	}
	return prober.Open(prober.Config{
		Endpoints: endpoints, StallTolerance: g.StallTolerance, SlowChecks: true,
		Credentials: g.Credentials, Dial: g.dial, Identity: g.identity(), Login: g.login, Logger: log,
	})
}

// isSettled also waits for the members that the picker has found healthy. In gRPC mode the relay's checks begin with
// its first client, which would otherwise be sent to a member that is known to be partitioned.
func (g *gateway) isSettled(v view) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return v.settled(g.Prefer) && !v.lagsBehind(g.reported)
}

// setView makes v the basis for new connections.
func (g *gateway) setView(v view, given seeds.List, probed []prober.Endpoint) {
	g.mu.Lock()
	g.view, g.serverNames = v, make(map[string]string)
	for _, e := range append(given.Endpoints(), probed...) {
		g.serverNames[e.Address] = e.ServerName
	}
	g.order.first, g.order.shares, g.order.badCertificates = given[0].Address(), given.Shares(probed), v.badCertificates
	maps.DeleteFunc(g.order.lastTurn, func(endpoint string, _ int) bool { return indexOf(v.members, endpoint) < 0 })
	maps.DeleteFunc(g.order.failed, func(_ string, at time.Time) bool { return time.Since(at) > max(g.RetryDelay, redialPause) })
	g.mu.Unlock()
	if g.GRPC == nil {
		g.report(v)
	}
}

// eject closes the connections that have to leave their member, and reports whether it has spared any.
func (g *gateway) eject() (spared bool) {
	var leaving []*relay
	now := time.Now()
	g.mu.Lock()
	for r := range g.relays {
		switch action, cause := g.view.decide(now, r.link()); action {
		case spare:
			spared = true
		case disconnect:
			g.unregister(r)
			closed.WithLabelValues(r.endpoint, string(cause.State)).Inc()
			leaving = append(leaving, r)
		}
	}
	g.mu.Unlock()
	for _, r := range leaving {
		r.reset()
	}
	return spared
}
