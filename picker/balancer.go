package picker

import (
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/serviceconfig"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/conns"
	"github.com/quorumwise/quorumwise/picker/internal/report"
	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// Name is the name that selects this policy in the loadBalancingConfig of a gRPC service config.
const Name = route.Name

func init() { balancer.Register(builder{}) }

type builder struct{}

// Name implements balancer.Builder.
func (builder) Name() string { return Name }

// ParseConfig implements balancer.ConfigParser.
//
// It also marks a channel of clientv3's Dial, as for Status and Defragment, as targeted. The calls of such a channel are
// meant for one endpoint, so it starts no discovery.
func (builder) ParseConfig(js json.RawMessage) (serviceconfig.LoadBalancingConfig, error) {
	// Dial uses the target and the options of the client's main channel, possibly with the same
	// endpoint, and either channel may connect first. Only the call stack tells them apart.
	c := &channelConfig{targeted: compat.IsTargetedDial(), logs: newLoggers(nil)}
	if err := json.Unmarshal(js, &c.Config); err != nil {
		return nil, fmt.Errorf("%s: %w", Name, err)
	}
	if c.StallTolerance < 0 {
		return nil, fmt.Errorf("%s: the stall tolerance %v is negative: use 0 for the default of %v", Name, c.StallTolerance, prober.DefaultStallTolerance)
	}
	if err := prober.ValidateCheckInterval(c.CheckInterval); err != nil {
		return nil, fmt.Errorf("%s: check interval %w", Name, err)
	}
	if b := bindings.Load(c.Binding); b != nil {
		b.parsed.Store(true)
		c.logs, c.credentials, c.options = b.logs, b.credentials, b.options
	}
	if !c.options.ForGateway() {
		c.broken = compat.Check()
	}
	if !c.broken.AllowsDiscovery() {
		c.Discovery = discovery.Off
	}
	return c, nil
}

// Build implements balancer.Builder.
func (builder) Build(cc balancer.ClientConn, opts balancer.BuildOptions) balancer.Balancer {
	p := &policy{channel: cc, target: opts.Target.String(), wake: make(chan struct{}, 1), done: make(chan struct{})}
	p.state, p.report = newChannelState(cc, opts, p.requestStep), report.New(p.requestStep)
	p.running.Go(p.run)
	return p
}

// policy is the gRPC balancer of one channel. Its goroutine turns the channel's state into routes and into a report.
type policy struct {
	channel balancer.ClientConn
	target  string
	state   *channelState
	report  *report.Report

	wake    chan struct{}  // A value in it asks the goroutine for another step.
	done    chan struct{}  // Close closes it, which ends the goroutine.
	running sync.WaitGroup // Close waits for the goroutine with it.
}

// UpdateClientConnState implements balancer.Balancer. It applies new endpoints or a new service config.
func (p *policy) UpdateClientConnState(s balancer.ClientConnState) error {
	defer p.requestStep()
	config, _ := s.BalancerConfig.(*channelConfig)
	if config != nil && !config.targeted {
		p.report.SetAfterIdle(config.wasIdle.Load())
		p.report.List(p.target)
	}
	if hasEndpoints := p.state.setEndpoints(s.ResolverState.Endpoints, config); !hasEndpoints {
		return balancer.ErrBadResolverState
	}
	return nil
}

// ResolverError implements balancer.Balancer. The error reaches calls only while there is no endpoint.
func (p *policy) ResolverError(err error) {
	p.state.setResolverError(err)
	p.requestStep()
}

// ExitIdle implements balancer.Balancer. It has nothing to do, because the subchannels never stay idle.
func (p *policy) ExitIdle() {}

// UpdateSubConnState implements balancer.Balancer. gRPC does not call it, because the subchannels have state listeners.
func (p *policy) UpdateSubConnState(balancer.SubConn, balancer.SubConnState) {}

// Close implements balancer.Balancer. gRPC calls it when the channel is closed or becomes idle, and never during an update.
func (p *policy) Close() {
	p.report.Unlist(p.target)
	close(p.done)
	p.running.Wait()
	p.state.close()
}

// requestStep wakes the policy's goroutine. It never blocks, and is safe for concurrent use.
func (p *policy) requestStep() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// run is the policy's goroutine. It takes a step whenever a connection, the endpoints or the health of a member have
// changed, and when a rule has scheduled one. A step updates the view, then the routes, and then the report.
func (p *policy) run() {
	routing := route.NewLoop(p.channel.UpdateState, p.state.checkQuorum)
	defer routing.Close()
	timer := time.NewTimer(schedule.IdleRefresh)
	defer timer.Stop()
	defer report.Gauges.Remove(p.report)
	var v view
	for isInGauges := false; ; {
		select {
		case <-p.done:
			conns.SendClosingWrites(routing.TakeClosingWrites())
			return
		case <-routing.CallsDue():
			routing.WakeCalls()
			continue
		case <-p.wake:
		case <-v.snapshotOutdated:
		case <-v.discoveryOutdated:
		case <-timer.C:
		}
		wake := new(schedule.New(time.Now()))
		v = p.state.updateView(p.report.IsRequested(wake), routing.PlanGroups(wake), wake)
		v.topology.Report = p.report
		next := schedule.Earlier(routing.Step(time.Now(), v.topology), wake.Next)
		// The report follows the routes, so that the application never reads of a failover that its calls do not yet follow.
		if served := p.report.Publish(v.reported, v.checked); served {
			next = schedule.Earlier(next, time.Now().Add(report.RequestLinger))
		}
		timer.Reset(time.Until(next))
		if !isInGauges && !v.targeted {
			report.Gauges.Add(p.report)
			isInGauges = true
		}
	}
}
