package picker

import (
	"sync"
	"time"

	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
)

// Name is the policy's name in a service config.
const Name = route.Name

func init() { balancer.Register(builder{}) }

type builder struct{}

// Name implements balancer.Builder.
func (builder) Name() string { return Name }

// Build implements balancer.Builder.
func (builder) Build(cc balancer.ClientConn, opts balancer.BuildOptions) balancer.Balancer {
	p := &policy{channel: cc, target: opts.Target.String(), report: &clientReport{}, wake: make(chan struct{}, 1), done: make(chan struct{})}
	p.report.onAsk = p.changed
	p.endpoints = newEndpointSet(opts, newConnector(cc, opts, p.changed), p.changed)
	p.running.Go(p.run)
	return p
}

// policy is the gRPC balancer. Its loop combines the state of the connections with the prober's snapshots.
type policy struct {
	channel   balancer.ClientConn
	target    string
	endpoints *endpointSet
	report    *clientReport

	wake    chan struct{} // asks the loop for another step
	done    chan struct{} // closed by Close
	running sync.WaitGroup
}

// UpdateClientConnState implements balancer.Balancer.
func (p *policy) UpdateClientConnState(s balancer.ClientConnState) error {
	if config, ok := s.BalancerConfig.(*channelConfig); ok && !config.targeted {
		p.report.afterIdle.Store(config.wasIdle.Load())
		listReport(p.target, p.report)
	}
	return p.endpoints.update(s)
}

// ResolverError implements balancer.Balancer.
func (p *policy) ResolverError(err error) { p.endpoints.resolverFailed(err) }

// ExitIdle implements balancer.Balancer. The subchannels never stay idle.
func (p *policy) ExitIdle() {}

// UpdateSubConnState implements balancer.Balancer. The subchannels have state listeners instead.
func (p *policy) UpdateSubConnState(balancer.SubConn, balancer.SubConnState) {}

// Close implements balancer.Balancer.
func (p *policy) Close() {
	unlistReport(p.target, p.report)
	close(p.done)
	p.running.Wait()
	p.endpoints.close()
}

func (p *policy) changed() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// run takes a step whenever a connection, the endpoints or the snapshot change, or a rule is due.
func (p *policy) run() {
	loop := route.NewLoop(p.channel.UpdateState, p.endpoints.checkQuorum)
	defer loop.Close()
	timer := time.NewTimer(schedule.IdleRefresh)
	defer timer.Stop()
	report, isCounted := p.report, false
	defer protection.remove(report)
	var t view
	for {
		select {
		case <-p.done:
			sendClosingWrites(loop.TakeClosingWrites())
			return
		case <-loop.Checked():
			loop.WakeWrites()
			continue
		case <-p.wake:
		case <-t.outdated:
		case <-t.discovered:
		case <-timer.C:
		}
		wake := new(schedule.New(time.Now()))
		t = p.endpoints.current(report.isAsked(wake), wake)
		t.Report = report
		next := schedule.Earlier(loop.Step(time.Now(), t.Topology), wake.Next)
		if report.publish(t.reported, t.probed) { // The routes come first, so that calls do what the report says.
			next = schedule.Earlier(next, time.Now().Add(questionLasts))
		}
		timer.Reset(time.Until(next))
		if !isCounted && !t.targeted {
			protection.add(report)
			isCounted = true
		}
	}
}
