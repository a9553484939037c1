package scenario

import (
	"context"
	"errors"
	"slices"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// Target chooses the member that a fault is applied to, at the moment when it is applied.
type Target func(ctx context.Context, s *Stage) (*cluster.Member, error)

// Hits is the role of the first member that a fault affects. It is zero if the fault affects all
// members, or none.
type Hits int

// The roles that a fault can be aimed at.
const (
	HitsLeader Hits = iota + 1
	HitsFollower
)

// Aim makes m the target of the scenario's fault. If m does not have the role that [Scenario.Hits] asks for, Aim
// transfers the leadership to it or away from it.
func (s *Stage) Aim(ctx context.Context, sc Scenario, m *cluster.Member) error {
	s.aimed = m
	switch sc.Hits {
	case HitsLeader:
		return s.Cluster.Transfer(ctx, m)
	case HitsFollower:
		followers, err := s.followers(ctx)
		if err != nil || followers[0] == m {
			return err
		}
		return s.Cluster.Transfer(ctx, followers[0])
	}
	return nil
}

// Affected returns the members that have been the target of a fault so far. A fault of the whole cluster has no target.
func (s *Stage) Affected() []*cluster.Member {
	var affected []*cluster.Member
	for _, m := range s.hits {
		if !slices.Contains(affected, m) {
			affected = append(affected, m)
		}
	}
	return affected
}

// hit chooses the member for a fault and records it.
func (s *Stage) hit(ctx context.Context, target Target) (*cluster.Member, error) {
	m, err := target(ctx, s)
	if err == nil {
		s.hits = append(s.hits, m)
	}
	return m, err
}

func (s *Stage) aimedFirst(members []*cluster.Member) []*cluster.Member {
	i := max(0, slices.Index(members, s.aimed))
	return slices.Concat(members[i:], members[:i])
}

// followers returns at least one member, or an error.
func (s *Stage) followers(ctx context.Context) ([]*cluster.Member, error) {
	followers, err := s.Cluster.Followers(ctx)
	if err == nil && len(followers) == 0 {
		err = errors.New("the cluster has no follower: start at least two members")
	}
	return s.aimedFirst(followers), err
}

func leader(ctx context.Context, s *Stage) (*cluster.Member, error) { return s.Cluster.Leader(ctx) }

func follower(ctx context.Context, s *Stage) (*cluster.Member, error) {
	followers, err := s.followers(ctx)
	if err != nil {
		return nil, err
	}
	return followers[0], nil
}

func lastFollower(ctx context.Context, s *Stage) (*cluster.Member, error) {
	followers, err := s.followers(ctx)
	if err != nil {
		return nil, err
	}
	return followers[len(followers)-1], nil
}
