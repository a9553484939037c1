package gateway

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/quorumwise/quorumwise/client/gateway/internal/relay"
	"github.com/quorumwise/quorumwise/client/gateway/internal/seeds"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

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
	login := g.newLogin()
	finder := g.openDiscovery(given.Endpoints(), login)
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

	probed := given.Endpoints()
	checker := g.openProber(probed, login)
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
		certificates := g.relay.Warnings()
		current := newView(snapshot, found, g.Config)
		current.warnings = discovery.MergeWarnings(current.warnings, certificates)
		logged = g.logNewWarnings(logged, found, certificates)
		g.setView(current, given, probed)
		finder.Observe(snapshot)
		if g.isSettled(current) {
			settled()
		}
		select {
		case <-ctx.Done():
			return
		case given = <-newSeeds:
			finder.SetEndpoints(given.Endpoints())
		case <-g.relay.WarningsChanged():
		case <-newMembers:
		case <-newSnapshot:
		}
	}
}

// logNewWarnings is for those that neither the prober nor discovery logs. It returns the current ones.
func (g *gateway) logNewWarnings(logged []prober.Warning, found *discovery.Result, current []prober.Warning) []prober.Warning {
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

func (g *gateway) openDiscovery(endpoints []prober.Endpoint, login *membership.Login) *discovery.Handle {
	log := g.log
	if g.GRPC != nil {
		log = slog.New(slog.DiscardHandler) // Its warnings matter only once something is relayed, and follow logs them then.
	}
	return discovery.Open(discovery.Config{
		Endpoints: endpoints, Mode: g.discoveryMode(), NoPinning: true,
		Credentials: g.Credentials, Dial: g.dial, Identity: g.identity(), Login: login, Logger: log,
	})
}

func (g *gateway) openProber(endpoints []prober.Endpoint, login *membership.Login) *prober.Handle {
	log := g.log
	if g.GRPC != nil {
		log = log.With("for", "relay") // The picker logs its own view of the same members.
	}
	return prober.Open(prober.Config{
		Endpoints: endpoints, StallTolerance: g.StallTolerance, SlowChecks: true,
		Credentials: g.Credentials, Dial: g.dial, Identity: g.identity(), Login: login, Logger: log,
	})
}

// isSettled also waits for the members that the picker has found healthy. In gRPC mode the relay's checks begin with
// its first client, which would otherwise be sent to a member that is known to be partitioned.
func (g *gateway) isSettled(v view) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return v.settled(g.Prefer) && !v.lagsBehind(g.reported)
}

// setView makes v the basis for the relay's decisions.
func (g *gateway) setView(v view, given seeds.List, probed []prober.Endpoint) {
	serverNames := make(map[string]string)
	for _, e := range append(given.Endpoints(), probed...) {
		serverNames[e.Address] = e.ServerName
	}
	g.relay.SetView(relay.View{Members: v.members, Shared: v.shared, First: given[0].Address(), Shares: given.Shares(probed), ServerNames: serverNames})
	g.mu.Lock()
	g.followed = v
	g.mu.Unlock()
	if g.GRPC == nil {
		g.report(v)
	}
}

// newLogin returns nil if the gateway has no user.
func (c Config) newLogin() *membership.Login {
	if c.User == "" {
		return nil
	}
	return membership.NewLogin(c.User, c.Password)
}
