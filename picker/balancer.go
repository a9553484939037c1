package picker

import (
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/balancer"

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

// Name is the policy's name in a service config.
const Name = route.Name

func init() { balancer.Register(builder{}) }

type builder struct{}

// Name implements balancer.Builder.
func (builder) Name() string { return Name }

// Build implements balancer.Builder.
func (builder) Build(cc balancer.ClientConn, opts balancer.BuildOptions) balancer.Balancer {
	p := &policy{channel: cc, opts: opts, config: &channelConfig{}, wake: make(chan struct{}, 1), done: make(chan struct{})}
	if opts.CredsBundle != nil {
		p.opts.DialCreds = opts.CredsBundle.TransportCredentials()
	}
	p.report, p.conns = report.New(p.requestStep), conns.NewSet(cc, opts, p.requestStep)
	p.configureMonitor(nil) // After an error of the resolver, the first step comes before any endpoints.
	p.running.Go(p.run)
	return p
}

// policy is the gRPC balancer of one channel. It only joins the internal packages: this file passes them gRPC's updates,
// and loop.go passes values between them.
type policy struct {
	channel balancer.ClientConn
	opts    balancer.BuildOptions
	report  *report.Report
	// gatewayLogin is the login for the checks before writes. It is nil unless the channel is the gateway's, and that has a user.
	gatewayLogin atomic.Pointer[membership.Login]

	wake    chan struct{}  // A value in it asks the loop for another step.
	done    chan struct{}  // Close closes it, which ends the loop.
	running sync.WaitGroup // It counts the loop's goroutine.

	// mu guards the following fields, which both the loop and gRPC's resolver updates use. An update cannot be left to the
	// loop: when clientv3's SetEndpoints returns, the old endpoints must be gone. So mu is held while subchannels are
	// opened and closed. That is safe, because nothing that is called under mu takes it again.
	mu       sync.Mutex
	config   *channelConfig
	conns    *conns.Set
	monitor  monitor.Monitor
	problems report.ConnProblems
}

// UpdateClientConnState implements balancer.Balancer. It applies new endpoints or a new service config.
func (p *policy) UpdateClientConnState(s balancer.ClientConnState) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.requestStep()
	if config, ok := s.BalancerConfig.(*channelConfig); ok {
		if p.config = config; !config.targeted {
			p.report.SetAfterIdle(config.wasIdle.Load())
			p.report.List(p.opts.Target.String())
		}
	}
	options := conns.Options{RecheckDNS: p.config.Discovery == discovery.Auto, ReadStreamLimitInPlainText: p.config.isGateway}
	endpoints := p.conns.SetEndpoints(s.ResolverState.Endpoints, options)
	p.updateLogin(endpoints)
	p.configureMonitor(endpoints)
	found, _ := p.monitor.Discover(new(schedule.New(time.Now())))
	p.monitor.SetMembers(p.conns.Connect(found))
	if len(endpoints) == 0 {
		return balancer.ErrBadResolverState
	}
	return nil
}

// updateLogin finds the channel's login when the channel is first used, and later keeps it in line with the endpoints.
func (p *policy) updateLogin(endpoints []prober.Endpoint) {
	c := p.config
	c.firstUse.Do(func() {
		c.path = login.NewPath(dialerOrDefault(p.opts.Dialer), p.opts.DialCreds, c.Identity)
		if !c.targeted {
			report.Log(c.logger, report.Clientv3Changed(c.broken)...)
			c.login = login.Find(time.Now(), p.opts.Target.String(), c.credentials, c.path, endpoints)
		}
	})
	c.login = c.login.WithEndpoints(endpoints)
	if c.credentials.User != "" {
		p.gatewayLogin.Store(c.login.Shared)
	}
}

func (p *policy) configureMonitor(endpoints []prober.Endpoint) {
	c := p.config
	p.monitor.Configure(monitor.Config{
		Endpoints: endpoints, Dial: probeDialer(p.opts.Dialer), Credentials: p.opts.DialCreds, Path: c.path, Login: c.login,
		Shims: c.Shims, Discovery: c.Discovery, StallTolerance: c.StallTolerance,
		Logger: c.logger, Targeted: c.targeted, IsGateway: c.isGateway,
	})
}

// ResolverError implements balancer.Balancer. The error reaches calls only while there is no endpoint.
func (p *policy) ResolverError(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.requestStep()
	p.conns.SetResolverError(err)
}

// ExitIdle implements balancer.Balancer. It has nothing to do, because the subchannels never stay idle.
func (p *policy) ExitIdle() {}

// UpdateSubConnState implements balancer.Balancer. gRPC does not call it, because the subchannels have state listeners.
func (p *policy) UpdateSubConnState(balancer.SubConn, balancer.SubConnState) {}

// Close implements balancer.Balancer. gRPC calls it when the channel is closed or becomes idle, and never during an update.
// So once the loop has ended, the fields need no lock.
func (p *policy) Close() {
	p.report.Unlist(p.opts.Target.String())
	close(p.done)
	p.running.Wait()
	p.config.wasIdle.Store(true)
	p.conns.Close()
	p.monitor.Close()
}
