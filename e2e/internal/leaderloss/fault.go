package leaderloss

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// Fault is something that happens to the leader for about 5 s.
type Fault struct {
	Name string
	act  act
}

// act applies a fault, waits and heals it.
type act func(ctx context.Context, s stage, leader *cluster.Member) error

// The faults that have a use outside the table of all.
var (
	Cut        = Fault{"cut", drop(fromPeers, toPeers)}
	HostOutage = Fault{"host-unreachable", drop(fromPeers, toPeers, fromClients, toClients)}
	Frozen     = Fault{"frozen", freeze}
)

// Faults are those of the table.
var Faults = []Fault{
	Cut,
	HostOutage,
	{"killed", kill},
	Frozen,
	{"peers-to-leader", drop(fromPeers)},
	{"leader-to-peers", drop(toPeers)},
	{"clients-to-leader", drop(fromClients)},
	{"leader-to-clients", drop(toClients)},
	{"elections", elections},
}

func (f Fault) play(ctx context.Context, s stage) error {
	leader, err := s.Leader(ctx)
	if err == nil {
		err = f.act(ctx, s, leader)
	}
	if err != nil {
		return fmt.Errorf("fault %s: %w", f.Name, err)
	}
	return nil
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

// link is one direction between two hosts.
type link struct{ from, to string }

// direction chooses some of the leader's links.
type direction func(leader, peer string) link

func fromPeers(leader, peer string) link { return link{peer, leader} }
func toPeers(leader, peer string) link   { return link{leader, peer} }
func fromClients(leader, _ string) link  { return link{cluster.ClientHost, leader} }
func toClients(leader, _ string) link    { return link{leader, cluster.ClientHost} }

func drop(directions ...direction) act {
	return func(ctx context.Context, s stage, leader *cluster.Member) error {
		var errs []error
		for _, peer := range s.Members() {
			if peer == leader {
				continue
			}
			for _, d := range directions {
				l := d(leader.Name, peer.Name)
				errs = append(errs, s.Network().Set(l.from, l.to, cluster.Fault{Drop: true}))
			}
		}
		clock.Sleep(ctx, faultLength)
		return errors.Join(append(errs, s.healLinks())...)
	}
}

func kill(ctx context.Context, _ stage, leader *cluster.Member) error {
	leader.Etcd().Kill()
	clock.Sleep(ctx, faultLength)
	return leader.Start()
}

func freeze(ctx context.Context, _ stage, leader *cluster.Member) error {
	if err := leader.Etcd().Freeze(); err != nil {
		return err
	}
	clock.Sleep(ctx, faultLength)
	return leader.Etcd().Thaw()
}

// elections passes the leadership from each member to the next, once a second.
func elections(ctx context.Context, s stage, leader *cluster.Member) error {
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
