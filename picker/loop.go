package picker

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/conns"
	"github.com/quorumwise/quorumwise/picker/internal/monitor"
	"github.com/quorumwise/quorumwise/picker/internal/report"
	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

// view is the state of a policy's connections and members at one step.
type view struct {
	topology route.Topology   // What calls are routed by.
	reported *prober.Snapshot // What the application is told. It differs from the topology's only with a single endpoint.
	checked  bool             // The members in reported are being checked.
	targeted bool             // See channelConfig.
	// These channels are closed when the prober or discovery has a newer result. Either may be nil.
	snapshotOutdated, discoveryOutdated <-chan struct{}
}

// requestStep wakes the loop. It never blocks, and any goroutine may call it.
func (p *policy) requestStep() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// run is the policy's goroutine. It takes a step whenever a connection, the endpoints or the health of a member have
// changed, and when a rule has scheduled one. A step updates the view, then the routes, and then the report.
func (p *policy) run() {
	routing := route.NewLoop(p.channel.UpdateState, p.checkQuorum)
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
		case <-routing.Checked():
			routing.WakeWrites()
			continue
		case <-p.wake:
		case <-v.snapshotOutdated:
		case <-v.discoveryOutdated:
		case <-timer.C:
		}
		wake := new(schedule.New(time.Now()))
		v = p.updateView(p.report.IsRequested(wake), wake)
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

// updateView brings the connections and the checks up to date, and returns their state. healthRequested says whether the
// application is reading the report.
func (p *policy) updateView(healthRequested bool, wake *schedule.Schedule) view {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.config

	// Connect to the members that discovery has found, and have the same members checked.
	found, discoveryOutdated := p.monitor.Discover(wake)
	if newMismatch := p.conns.Observe(found.Cluster, wake); newMismatch {
		report.Log(c.logger, p.conns.Warnings()...)
		p.monitor.Rediscover()
	}
	p.monitor.SetMembers(p.conns.Connect(found))

	// Tell the prober what the connections carry, and then take its newest snapshot for the rest of the step.
	snapshot, _ := p.monitor.Snapshot()
	uses, sawChange := p.conns.TakeUsage(snapshot, wake)
	p.monitor.SetUsage(monitor.Usage{Members: uses, SawChange: sawChange, HealthRequested: healthRequested}, snapshot)
	snapshot, snapshotOutdated := p.monitor.Snapshot()
	p.monitor.ReportFailures(snapshot)

	// Replace the connections that do not work, and warn of the problems that remain.
	p.conns.Repair(snapshot, wake)
	statuses := p.conns.Statuses(snapshot)
	p.problems.Observe(statuses, snapshot, c.logger, wake)
	warnings := slices.Concat(p.conns.Warnings(), report.Clientv3Changed(c.broken), found.Warnings)

	v := view{
		topology: p.conns.Topology(snapshot), reported: p.problems.Apply(snapshot, warnings),
		checked: p.monitor.HasProber(), targeted: c.targeted,
		snapshotOutdated: snapshotOutdated, discoveryOutdated: discoveryOutdated,
	}
	v.topology.Snapshot, v.topology.Nearest, v.topology.Report = v.reported, c.Nearest, p.report
	isConnected := slices.ContainsFunc(statuses, func(s conns.Status) bool { return s.Ready })
	if only, outdated := p.monitor.CheckOnlyEndpoint(healthRequested, isConnected); only != nil {
		v.reported, v.checked, v.snapshotOutdated = p.problems.Apply(only, warnings), true, outdated
	}
	return v
}

// checkQuorum is the route.Check of the policy.
func (p *policy) checkQuorum(ctx context.Context, ready balancer.Picker) error {
	return conns.CheckQuorum(ctx, ready, p.gatewayLogin.Load())
}
