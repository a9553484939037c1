package scenario

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
)

// This file carries out the sizes and distances that a simulated seed draws.

const (
	// steadyTime gives each worker about ten calls, and lets two new clients start.
	steadyTime = 3 * time.Second
	// listedValueSize is far below etcd's limit for a request.
	listedValueSize = 200_000
	// manyLeases can build up a backlog of renewals. Waiting for the loss of fewer is not worth the CPU time.
	manyLeases = 100
	// timeToLoseLeases lets a lease with the shorter TTL end if it is no longer renewed.
	timeToLoseLeases = 10 * time.Second
)

// setPeerRTTs puts the members of a simulated seed apart before they start, and also one that may replace another.
func setPeerRTTs(n virtual.Network, plan draw.Plan) {
	name := func(index int) string { return fmt.Sprint("m", index+1) } // Package cluster names them so.
	for i := range plan.Members + 1 {
		for j := range i {
			n.SetRTT(name(i), name(j), plan.Peers.Between(i, j))
		}
	}
}

// writeListedKeys makes a list as large as the plan says.
func (r *run) writeListedKeys(ctx context.Context) error {
	for left := r.scenario.plan.Habits.Lists.Size; left > 0; left -= listedValueSize {
		if _, err := r.observer.client.Put(ctx, fmt.Sprint(habit.ListPrefix, left), strings.Repeat(" ", min(left, listedValueSize))); err != nil {
			return fmt.Errorf("write the keys for the lists: %w", err)
		}
	}
	return nil
}

// runSteadily gives package measure a time in which to take latencies.
func (r *run) runSteadily(ctx context.Context) {
	plan := r.scenario.plan
	if !plan.Scaled {
		return
	}
	clock.Sleep(ctx, 4*plan.RTT) // The RTT has only just begun, and the clients have to measure it.
	clock.Sleep(ctx, steadyTime+5*plan.Trip())
}

func outage(ctx context.Context, s *Stage) (func() error, error) {
	s.hitLeader = true
	fault.KillAll(s.Cluster)
	return func() error { return fault.StartAll(ctx, s.Cluster) }, nil
}

// fillLinks narrows the links from the members to the applications. Each has one queue, so checks wait behind lists.
func (r *run) fillLinks(ctx context.Context, s *Stage) (heal func() error, err error) {
	plan := r.scenario.plan
	narrow := cluster.Fault{Delay: plan.RTT / 2, BitsPerSecond: plan.Bandwidth()}
	for _, host := range Hosts {
		for _, m := range s.Cluster.Members() {
			s.options.simulation.UseFIFO(m.Name, host)
			err = errors.Join(err, s.Network.Set(m.Name, host, narrow))
		}
	}
	return func() error {
		err := s.setRTT(ctx, plan.RTT)
		clock.Sleep(ctx, habit.ListDeadline) // The queues empty before the other workers begin again.
		return err
	}, err
}

// timeForScale is how much longer than usual the applications get to recover from the faults.
func timeForScale(p draw.Plan) time.Duration {
	switch {
	case p.Has(draw.Outage):
		// gRPC's backoff pauses for less than a client has been failing, and a lease that is not renewed ends about then.
		return p.Faults[0].For
	case p.Habits.Leases.Count >= manyLeases, p.Has(draw.TargetRepliesLost, draw.AllRepliesLost):
		return timeToLoseLeases
	}
	return 0
}
