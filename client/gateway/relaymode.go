package gateway

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/quorumwise/quorumwise/client/gateway/internal/seeds"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// relayMode gives every connection to the TCP relay. Its view of the cluster comes from its own discovery and prober.
type relayMode struct {
	config Config
	parts  parts
}

// run passes the seeds to discovery and its members to the prober, and publishes what the prober finds, until ctx ends.
func (m *relayMode) run(ctx context.Context, given seeds.List, newSeeds <-chan seeds.List) {
	if given = awaitSeeds(ctx, given, newSeeds); given == nil {
		return
	}
	var login *membership.Login
	if m.config.User != "" {
		login = membership.NewLogin(m.config.User, m.config.Password).WithPasswordSource(m.config.PasswordSource)
	}
	identity := fmt.Sprintf("gateway %p", m) // It shares no prober or discovery with others, because the dialer is its own.
	probed := given.Endpoints()
	finder := discovery.Open(discovery.Config{
		Endpoints: probed, Mode: m.config.discoveryMode(), NoPinning: true,
		Credentials: m.config.Credentials, Dial: m.parts.dial, Identity: identity, Login: login, Logger: m.parts.log,
	})
	defer finder.Close()
	checker := prober.Open(prober.Config{
		Endpoints: probed, StallTolerance: m.config.StallTolerance, SlowChecks: true,
		Credentials: m.config.Credentials, Dial: m.parts.dial, Identity: identity, Login: login, Logger: m.parts.log,
	})
	defer checker.Close()
	pace := relayPace{checker: checker, interval: m.config.CheckInterval}
	if pace.interval != 0 {
		m.parts.views.acceptRefreshes(ctx)
	}
	var refreshed chan<- view // Nil unless somebody waits for a current view.
	for {
		found, newMembers := finder.Result()
		if !slices.Equal(found.Endpoints, probed) {
			probed = found.Endpoints
			checker.SetEndpoints(probed)
		}
		snapshot, newSnapshot := checker.Snapshot()
		current := newView(snapshot, found, m.config)
		current.given = given
		m.parts.views.publish(current)
		if refreshed != nil {
			refreshed <- *m.parts.views.latest.Load()
			refreshed = nil
		}
		finder.Observe(snapshot)
		pace.slowDown(snapshot)
		select {
		case <-ctx.Done():
			return
		case given = <-newSeeds:
			finder.SetEndpoints(given.Endpoints())
		case refreshed = <-m.parts.views.refreshes:
			pace.refresh(ctx)
		case <-m.parts.relay.WarningsChanged():
		case <-newMembers:
		case <-newSnapshot:
		}
	}
}

// serve returns when the connection has ended.
func (m *relayMode) serve(ctx context.Context, client net.Conn) {
	ctx, cancel := withHandshakeWait(ctx)
	defer cancel()
	if m.parts.views.awaitSettled(ctx) != nil {
		client.Close()
		return
	}
	m.parts.relay.Serve(ctx, client)
}

// newView leaves out the warnings about the leader, unless the relay looks for it.
func newView(snapshot *prober.Snapshot, found *discovery.Result, c Config) view {
	v := view{members: snapshot.Members, quorum: snapshot.Lost.IsZero(), hasProblem: found.HasPendingWarning, incidents: snapshot.Incidents()}
	for _, e := range found.Fallback {
		v.shared = append(v.shared, e.Address)
	}
	for _, w := range discovery.MergeWarnings(found.Warnings, snapshot.Warnings) {
		if c.Prefer == Leader || w.Cause != prober.CauseLeaderUnknown && w.Cause != prober.CauseLeaderNotListed {
			v.warnings = append(v.warnings, w)
		}
	}
	return v
}
