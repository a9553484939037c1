package leaderloss

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// elections is not the fault of one member, so it is not in the table of package fault.
const elections fault.Kind = "elections"

// faults happen to the leader. Their order is part of the seed of a run.
var faults = []fault.Kind{
	fault.Cut, fault.HostUnreachable, fault.Killed, fault.Frozen,
	fault.Deaf, fault.Mute, fault.RequestsLost, fault.RepliesLost, elections,
}

// stage is a cluster whose healthy links have a one-way latency.
type stage struct {
	*cluster.Cluster
	latency time.Duration
}

func (s stage) healLinks() error {
	var errs []error
	healthy := cluster.Fault{Delay: s.latency}
	for _, m := range s.Members() {
		errs = append(errs, s.SetPeerFault(m, healthy), s.SetClientFault(m, healthy))
	}
	return errors.Join(errs...)
}

// hitLeader returns when the fault has lasted for faultLength and is healed.
func (s stage) hitLeader(ctx context.Context, kind fault.Kind) error {
	leader, err := s.Leader(ctx)
	switch {
	case err != nil:
		return err
	case kind == elections:
		return s.rotateLeadership(ctx, leader)
	case kind.DropsPackets():
		_, err := kind.Inject(s.Cluster, leader) // Its own heal would remove the latency.
		clock.Sleep(ctx, faultLength)
		return errors.Join(err, s.healLinks())
	}
	return kind.InjectFor(ctx, s.Cluster, leader, faultLength)
}

// rotateLeadership passes the leadership from each member to the next, once a second.
func (s stage) rotateLeadership(ctx context.Context, leader *cluster.Member) error {
	all := s.Members()
	for range faultLength / time.Second {
		leader = all[(slices.Index(all, leader)+1)%len(all)]
		if err := s.Transfer(ctx, leader); err != nil {
			return err
		}
		clock.Sleep(ctx, time.Second)
	}
	return nil
}
