// Package monitor is for the picker, and runs discovery and the prober for one client.
//
// Discovery finds the members behind the client's endpoints, and the prober checks their health. Both are shared between the
// clients of a process that have the same endpoints, path and login, and each client holds a handle on them. A [Monitor]
// opens those handles when they are needed, keeps them on the client's current endpoints and login, and tells the prober how
// often this client needs checks.
//
// If there is only one endpoint even after discovery, the client has no prober for its routes. only.go checks that endpoint
// for the health reports alone.
package monitor

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/dial"
	"github.com/quorumwise/quorumwise/picker/internal/login"
	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// Config is what discovery and the prober need to know about a client.
type Config struct {
	Endpoints []prober.Endpoint // The client's own endpoints.

	// These say how to connect and log in as the client does.
	Dial        dial.Func
	Credentials credentials.TransportCredentials
	Path        login.Path
	Login       login.Login

	// These are the fields of the same names in picker.Config.
	Shims          map[string]string
	Discovery      discovery.Mode
	StallTolerance time.Duration
	CheckInterval  time.Duration

	// Logger is the application's, by which clients are compared for sharing. Nil means the default logger. QueuedLogger
	// leads to it, and never blocks.
	Logger, QueuedLogger *slog.Logger
	// Targeted is set for a channel whose calls must stay on their endpoint. Discovery is then not started.
	Targeted bool
	// IsGateway is set for the channel of the gateway, which needs more checks than a client. See
	// [prober.Config.SlowChecks] and [route.Demand.FollowsQuorum].
	IsGateway bool
}

// Monitor holds one client's handles on discovery and the prober. The zero value is ready for use. It is not safe for
// concurrent use.
type Monitor struct {
	config    Config
	discovery *discovery.Handle // It is nil while the client's first token is awaited, and on a targeted channel.

	members     []prober.Endpoint // The endpoints to check, as given to SetMembers.
	memberLogin *membership.Login // The login that the client had at that time.
	prober      *prober.Handle    // It is nil with fewer than two members, because calls then have no choice.
	only        onlyEndpoint      // It is used instead if there is exactly one.
	ownLog      *incident.Log     // See [Monitor.Incidents]. It is nil until it is needed.
	closing     sync.WaitGroup    // It counts the goroutines that close a prober.
}

// Configure applies new settings. Discovery follows at once, and the prober at the next call of [Monitor.SetMembers].
func (m *Monitor) Configure(config Config) {
	m.config = config
	if m.discovery != nil {
		m.discovery.Retarget(config.Endpoints, config.Login.Shared)
	}
}

// Discover starts discovery as soon as it can run, and returns its latest result, which may be empty. The channel is closed
// when Discover should be called again. It is nil if that is never necessary.
func (m *Monitor) Discover(wake *schedule.Schedule) (*discovery.Result, <-chan struct{}) {
	if m.discovery == nil {
		c := m.config
		if c.Targeted {
			return &discovery.Result{}, nil
		}
		if loginDone, awaits := c.Login.AwaitsToken(wake); awaits {
			return &discovery.Result{}, loginDone
		}
		m.discovery = discovery.Open(discovery.Config{
			Endpoints: c.Endpoints, Mode: c.Discovery, Credentials: c.Credentials, Dial: c.Dial,
			Identity: string(c.Path), Login: c.Login.Shared, Logger: c.Logger, Shims: c.Shims,
		})
	}
	return m.discovery.Result()
}

// Rediscover has discovery look for the members again, because its latest result is probably outdated. It may be called
// only after [Monitor.Discover] has returned a result with members.
func (m *Monitor) Rediscover() { m.discovery.Refresh() }

// SetMembers says which endpoints to check, and opens, retargets or closes the prober accordingly.
func (m *Monitor) SetMembers(members []prober.Endpoint) {
	if slices.Equal(members, m.members) && m.memberLogin == m.config.Login.Shared {
		return
	}
	m.members, m.memberLogin = members, m.config.Login.Shared
	m.only.close()
	switch config := m.proberConfig(); {
	case len(members) < 2:
		m.closeProber()
	case m.prober == nil:
		m.prober = prober.Open(config)
	default:
		m.prober.Retarget(config.Endpoints, config.Login)
	}
}

func (m *Monitor) proberConfig() prober.Config {
	c, endpoints := m.config, slices.Clone(m.members)
	for i := range endpoints {
		endpoints[i].Shim = cmp.Or(endpoints[i].Shim, c.Shims[endpoints[i].Address])
	}
	return prober.Config{
		Endpoints: endpoints, Credentials: c.Credentials, Dial: c.Dial, Identity: string(c.Path),
		Login: c.Login.Shared, Logger: c.Logger, StallTolerance: c.StallTolerance,
		SlowChecks: c.IsGateway, // The gateway relays some connections, and keeps them open while their member is only slow.
	}
}

// HasProber reports whether the members are being checked for the routes, which needs at least two of them.
func (m *Monitor) HasProber() bool { return m.prober != nil }

// Snapshot returns the health of the members, and a channel that is closed when there is a newer snapshot. Without a
// prober, every member is unknown and the channel is nil.
func (m *Monitor) Snapshot() (*prober.Snapshot, <-chan struct{}) {
	if m.prober == nil {
		return uncheckedSnapshot(m.members), nil
	}
	return m.prober.Snapshot()
}

// Incidents returns the log for the client's calls, given the result of [Monitor.Snapshot]. That is the prober's log if there
// is one. A targeted channel has none, because it lasts for one call whose error tells all.
func (m *Monitor) Incidents(snapshot *prober.Snapshot) *incident.Log {
	log := snapshot.Incidents()
	switch {
	case m.config.Targeted:
		return nil
	case log != nil:
		m.closeOwnLog()
	case m.ownLog == nil:
		m.ownLog = incident.NewLog(m.config.QueuedLogger)
	}
	log = cmp.Or(log, m.ownLog)
	log.FollowCalls()
	return log
}

func (m *Monitor) closeOwnLog() {
	if m.ownLog != nil {
		m.ownLog.Close()
		m.ownLog = nil
	}
}

// ReportFailures shows discovery a snapshot. A member that has begun to fail may have moved to another address, so
// discovery then looks for it.
func (m *Monitor) ReportFailures(snapshot *prober.Snapshot) {
	if m.prober != nil && m.discovery != nil {
		m.discovery.Observe(snapshot)
	}
}

// Usage is what a client is doing, as far as that decides how often the members are checked.
type Usage struct {
	Members []route.MemberUse // What the connections carry.
	// SawChange is true if a connection has just shown a sign of an election or a restart.
	SawChange bool
	// HealthRequested is true while the application reads the health reports.
	HealthRequested bool
}

// SetUsage tells the prober how often to check each member. After a change, it also has all of them checked at once if
// the client makes calls, because those may be waiting for a new leader.
func (m *Monitor) SetUsage(usage Usage, snapshot *prober.Snapshot) {
	if m.prober == nil {
		return
	}
	m.prober.SetIntervals(m.demand(usage, snapshot).Intervals())
	if usage.SawChange && slices.ContainsFunc(usage.Members, func(u route.MemberUse) bool { return u.Called }) {
		m.prober.CheckNow()
	}
}

func (m *Monitor) demand(usage Usage, snapshot *prober.Snapshot) route.Demand {
	return route.Demand{
		Members: usage.Members, Snapshot: snapshot, Asked: usage.HealthRequested,
		FollowsQuorum: m.config.IsGateway, StallTolerance: m.config.StallTolerance, CheckInterval: m.config.CheckInterval,
	}
}

func (m *Monitor) closeProber() {
	if m.prober != nil {
		m.closing.Go(m.prober.Close) // That can wait for the log handler, which a step of the policy must not.
		m.prober = nil
	}
}

// Close releases the handles.
func (m *Monitor) Close() {
	m.only.close()
	m.closeOwnLog()
	m.closeProber()
	if m.discovery != nil {
		m.discovery.Close()
	}
	m.closing.Wait()
}
