package gateway

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// reviewInterval is how often spared connections are looked at again.
const reviewInterval = 100 * time.Millisecond

// follow passes the seeds to discovery and its members to the prober, and acts on what the prober
// finds, until ctx ends. It calls settled whenever the view is.
func (g *gateway) follow(ctx context.Context, seeds []seed, settled func()) {
	var running sync.WaitGroup
	defer running.Wait()
	newSeeds := make(chan []seed)
	if g.DiscoverySRV != "" {
		initial := seeds
		running.Go(func() { g.followSRV(ctx, initial, newSeeds) })
	}
	var certificates badCertificates
	verdicts := make(chan badCertificates)
	running.Go(func() { g.inspectCertificates(ctx, verdicts) })
	probed := endpointsOf(seeds)
	finder, checker := g.open(probed)
	defer finder.Close()
	defer checker.Close()
	defer func() { g.setView(view{}, seeds, nil) }() // The metrics outlive the gateway.

	for {
		found, newMembers := finder.Result()
		if !slices.Equal(found.Endpoints, probed) {
			probed = found.Endpoints
			checker.SetEndpoints(probed)
		}
		snapshot, newSnapshot := checker.Snapshot()
		current := newView(snapshot, found, g.Config).withCertificates(certificates)
		g.setView(current, seeds, probed)
		finder.Observe(snapshot)
		if current.settled(g.Prefer) {
			settled()
		}
		var review <-chan time.Time
		if spared := g.eject(); spared {
			review = time.After(reviewInterval)
		}
		select {
		case <-ctx.Done():
			return
		case seeds = <-newSeeds:
			finder.SetEndpoints(endpointsOf(seeds))
		case verdict := <-verdicts:
			g.logNewWarnings(certificates.warnings(), verdict.warnings())
			certificates = verdict
		case <-newMembers:
		case <-newSnapshot:
		case <-review:
		}
	}
}

func (g *gateway) logNewWarnings(earlier, current []prober.Warning) {
	for _, w := range current {
		if !slices.Contains(earlier, w) {
			g.log.Warn(w.Detail, "cause", w.Cause, "remedy", w.Remedy)
		}
	}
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

func (g *gateway) open(endpoints []prober.Endpoint) (*discovery.Handle, *prober.Handle) {
	identity := fmt.Sprintf("gateway %p", g) // Nothing is shared, because the dialer is this gateway's own.
	finder := discovery.Open(discovery.Config{
		Endpoints: endpoints, Mode: g.discoveryMode(), NoPinning: true,
		Credentials: g.Credentials, Dial: g.dial, Identity: identity, Login: g.login, Logger: g.log,
	})
	return finder, prober.Open(prober.Config{
		Endpoints: endpoints, StallTolerance: g.StallTolerance, SlowChecks: true,
		Credentials: g.Credentials, Dial: g.dial, Identity: identity, Login: g.login, Logger: g.log,
	})
}

// setView makes v the basis for new connections.
func (g *gateway) setView(v view, seeds []seed, probed []prober.Endpoint) {
	g.mu.Lock()
	g.view, g.serverNames = v, make(map[string]string)
	for _, e := range append(endpointsOf(seeds), probed...) {
		g.serverNames[e.Address] = e.ServerName
	}
	g.order.first, g.order.shares, g.order.badCertificates = seeds[0].Address(), sharesOf(probed, seeds), v.badCertificates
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
