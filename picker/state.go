package picker

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/resolver"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/conns"
	"github.com/quorumwise/quorumwise/picker/internal/login"
	"github.com/quorumwise/quorumwise/picker/internal/monitor"
	"github.com/quorumwise/quorumwise/picker/internal/report"
	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// channelState joins the parts that know the connections and the members of one channel. It decides nothing itself, and
// only passes values between them. It is safe for concurrent use.
type channelState struct {
	opts     balancer.BuildOptions
	onChange func()
	// gatewayLogin is the login for the checks before writes. It is nil unless the channel is the gateway's, and that has a user.
	gatewayLogin atomic.Pointer[membership.Login]

	// mu guards the following fields, which both the policy's goroutine and gRPC's resolver updates use. An update cannot be
	// left to that goroutine: when clientv3's SetEndpoints returns, the old endpoints must be gone. So mu is held while
	// subchannels are opened and closed. That is safe, because nothing that is called under mu takes it again.
	mu       sync.Mutex
	config   *channelConfig
	conns    *conns.Set
	further  furtherSets
	monitor  monitor.Monitor
	problems report.ConnProblems
}

// newChannelState returns a state without endpoints. It calls onChange, which must not block, when its view is outdated.
func newChannelState(cc balancer.ClientConn, opts balancer.BuildOptions, onChange func()) *channelState {
	s := &channelState{opts: opts, onChange: onChange, config: &channelConfig{logs: newLoggers(nil)}, conns: conns.NewSet(cc, opts, onChange), further: furtherSets{}}
	if opts.CredsBundle != nil {
		s.opts.DialCreds = opts.CredsBundle.TransportCredentials()
	}
	s.configureMonitor(nil) // In case a step comes before the first endpoints.
	return s
}

// setEndpoints connects to the resolver's endpoints, and reports whether there are any. A nil config keeps the previous one.
func (s *channelState) setEndpoints(resolved []resolver.Endpoint, config *channelConfig) (hasEndpoints bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if config != nil {
		s.config = config
	}
	options := conns.Options{RecheckDNS: s.config.Discovery == discovery.Auto}
	endpoints := s.conns.SetEndpoints(resolved, options)
	s.updateLogin(endpoints)
	s.configureMonitor(endpoints)
	found, _ := s.monitor.Discover(new(schedule.New(time.Now())))
	s.monitor.SetMembers(s.conns.Connect(found))
	return len(endpoints) > 0
}

// updateLogin finds the channel's login when the channel is first used, and later keeps it in line with the endpoints.
func (s *channelState) updateLogin(endpoints []prober.Endpoint) {
	c := s.config
	c.firstUse.Do(func() {
		c.path = login.NewPath(dialerOrDefault(s.opts.Dialer), s.opts.DialCreds, c.Identity)
		if c.targeted {
			c.login = login.OfTargeted(s.opts.Target.String())
		} else {
			report.Log(c.logs.queued, report.Clientv3Changed(c.broken)...)
			c.login = login.Find(time.Now(), s.opts.Target.String(), c.credentials, c.path, endpoints)
		}
	})
	c.login = c.login.WithEndpoints(endpoints)
	if c.options.ForGateway() || c.login.Own != nil {
		s.conns.DetectHeldTokens(c.login.Own, c.options)
	}
	if c.credentials.User != "" {
		s.gatewayLogin.Store(c.login.Shared)
	}
}

func (s *channelState) configureMonitor(endpoints []prober.Endpoint) {
	c := s.config
	s.monitor.Configure(monitor.Config{
		Endpoints: endpoints, Dial: probeDialer(s.opts.Dialer), Credentials: s.opts.DialCreds, Path: c.path, Login: c.login,
		Shims: c.Shims, Discovery: c.Discovery, StallTolerance: c.StallTolerance, CheckInterval: c.CheckInterval,
		Logger: c.logs.given, QueuedLogger: c.logs.queued, Targeted: c.targeted, IsGateway: c.options.ForGateway(),
	})
}

func (s *channelState) setResolverError(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns.SetResolverError(err)
}

// outageLogInterval is how often the log of a client with one endpoint is shown an outage, so that it sees how long that lasts.
const outageLogInterval = 250 * time.Millisecond

// view is the state of a policy's connections and members at one step.
type view struct {
	topology route.Topology   // What calls are routed by.
	reported *prober.Snapshot // What the application is told. It differs from the topology's only with a single endpoint.
	checked  bool             // The members in reported are being checked.
	targeted bool             // See channelConfig.
	// These channels are closed when the prober or discovery has a newer result. Either may be nil.
	snapshotOutdated, discoveryOutdated <-chan struct{}
}

// updateView brings the connections and the checks up to date, and returns their state. healthRequested says whether the
// application is reading the report, and groups are the further sets of connections that the routes need.
func (s *channelState) updateView(healthRequested bool, groups []route.GroupID, wake *schedule.Schedule) view {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.config

	// Connect to the members that discovery has found, and have the same members checked.
	found, discoveryOutdated := s.monitor.Discover(wake)
	if newMismatch := s.conns.Observe(found.Cluster, wake); newMismatch {
		s.monitor.Rediscover()
	}
	s.monitor.SetMembers(s.conns.Connect(found))
	s.further.connect(s.conns, groups, found, wake)

	// Tell the prober what the connections carry, and then take its newest snapshot for the rest of the step.
	snapshot, _ := s.monitor.Snapshot()
	uses, sawChange := s.conns.TakeUsage(snapshot, wake)
	usage := monitor.Usage{Members: uses, SawChange: sawChange, HealthRequested: healthRequested}
	s.further.addUsage(&usage, snapshot, wake)
	s.monitor.SetUsage(usage, snapshot)
	snapshot, snapshotOutdated := s.monitor.Snapshot()
	s.monitor.ReportFailures(snapshot)
	s.conns.ExtendToken(c.login.Token(), snapshot, wake)

	// Replace the connections that do not work, and warn of the problems that remain.
	s.conns.Repair(snapshot, wake)
	further := s.further.repair(snapshot, wake)
	statuses := s.conns.Statuses(snapshot)
	s.problems.Discovery = c.Discovery
	s.problems.Observe(statuses, snapshot, s.conns.Warnings(), cmp.Or(snapshot.Incidents().Logger(), c.logs.queued), wake)
	warnings := slices.Concat(report.Clientv3Changed(c.broken), found.Warnings)

	v := view{
		topology: s.conns.Topology(snapshot), reported: s.problems.Apply(snapshot, warnings),
		checked: s.monitor.HasProber(), targeted: c.targeted,
		snapshotOutdated: snapshotOutdated, discoveryOutdated: discoveryOutdated,
	}
	s.conns.AdmitCalls()
	v.topology.Snapshot, v.topology.Nearest, v.topology.Incidents = v.reported, c.Nearest, s.monitor.Incidents(snapshot)
	v.topology.Further = further
	if c.options.ForGateway() {
		v.topology.OnShortage = s.onChange
	}
	v.topology.HasCheckInterval = c.CheckInterval != 0
	isConnected := slices.ContainsFunc(statuses, func(status conns.Status) bool { return status.Ready })
	if only, outdated := s.monitor.CheckOnlyEndpoint(healthRequested, isConnected); only != nil {
		v.reported, v.checked, v.snapshotOutdated = s.problems.Apply(only, warnings), true, outdated
		if !only.Lost.IsZero() {
			wake.WakeIfPending(wake.Now.Add(outageLogInterval))
		}
	}
	v.reported.HasPendingWarning = found.HasPendingWarning
	return v
}

// checkQuorum is the route.Check of the policy.
func (s *channelState) checkQuorum(ctx context.Context, ready balancer.Picker) error {
	return conns.CheckQuorum(ctx, ready, s.gatewayLogin.Load())
}

// close releases the connections and the monitor. It takes no lock, so no other method may be running or be called later.
func (s *channelState) close() {
	s.config.wasIdle.Store(true)
	for _, set := range s.further {
		set.Close()
	}
	s.conns.Close()
	s.monitor.Close()
	if !s.config.targeted { // The caller of Status waits for such a channel to close.
		s.config.logs.flush()
	}
}
