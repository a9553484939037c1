// Package fault is for tests and benchmarks, and lists what they can do to one member of a cluster. Each test decides
// when a fault begins and how long it lasts.
package fault

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// Kind says what happens to the member. Its value appears in the names of tests.
type Kind string

// The kinds of fault.
const (
	Cut             Kind = "cut"              // It is partitioned from its peers, but clients reach it.
	Deaf            Kind = "deaf"             // Nothing from its peers arrives.
	Mute            Kind = "mute"             // Nothing arrives at its peers.
	RequestsLost    Kind = "requests-lost"    // Nothing from its clients arrives.
	RepliesLost     Kind = "replies-lost"     // It applies writes without a reply, so one that is resent is applied twice.
	HostUnreachable Kind = "host-unreachable" // All its packets are dropped, as if it were powered off.

	Frozen     Kind = "frozen"      // etcd stops running, but its host still accepts connections.
	HostFrozen Kind = "host-frozen" // Both etcd and the shim are frozen.
	Killed     Kind = "killed"      // etcd crashes. Healing starts it, but does not wait until it is ready.
	DiskHangs  Kind = "disk-hangs"
	ShimFrozen Kind = "shim-frozen"
	ShimKilled Kind = "shim-killed"
)

// networkFaults says in which directions each of these kinds drops all packets.
var networkFaults = map[Kind]Directions{
	Cut:             Peers,
	Deaf:            FromPeers,
	Mute:            ToPeers,
	RequestsLost:    FromClients,
	RepliesLost:     ToClients,
	HostUnreachable: Peers | Clients,
}

var hostFaults = map[Kind]Injector{
	Frozen: Reversible(freezeEtcd, thawEtcd),
	HostFrozen: Reversible(
		func(m *cluster.Member) error { return errors.Join(freezeShim(m), freezeEtcd(m)) },
		func(m *cluster.Member) error { return errors.Join(thawShim(m), thawEtcd(m)) }),
	Killed:     Reversible(func(m *cluster.Member) error { m.Etcd().Kill(); return nil }, (*cluster.Member).Start),
	DiskHangs:  Reversible((*cluster.Member).HangDisk, (*cluster.Member).HealDisk),
	ShimFrozen: Reversible(freezeShim, thawShim),
	ShimKilled: Reversible(func(m *cluster.Member) error { m.Shim().Kill(); return nil }, (*cluster.Member).StartShim),
}

func freezeEtcd(m *cluster.Member) error { return m.Etcd().Freeze() }
func thawEtcd(m *cluster.Member) error   { return m.Etcd().Thaw() }
func freezeShim(m *cluster.Member) error { return m.Shim().Freeze() }
func thawShim(m *cluster.Member) error   { return m.Shim().Thaw() }

// Injector begins a fault at a member, and returns the function that ends it.
type Injector func(*cluster.Cluster, *cluster.Member) (heal func() error, err error)

// Reversible returns an injector that calls do, and heals with undo.
func Reversible(do, undo func(*cluster.Member) error) Injector {
	return func(_ *cluster.Cluster, m *cluster.Member) (func() error, error) {
		return func() error { return undo(m) }, do(m)
	}
}

// Inject is the [Injector] of the kind.
func (k Kind) Inject(c *cluster.Cluster, m *cluster.Member) (heal func() error, err error) {
	if networkFaults[k] != 0 {
		return OnLinks(networkFaults[k], cluster.Fault{Drop: true})(c, m)
	}
	if inject, ok := hostFaults[k]; ok {
		return inject(c, m)
	}
	return nil, fmt.Errorf("unknown fault %q for %s: use a constant of package fault", k, m.Name)
}

// InjectFor injects the fault, and heals it after the given time or when ctx ends.
func (k Kind) InjectFor(ctx context.Context, c *cluster.Cluster, m *cluster.Member, length time.Duration) error {
	heal, err := k.Inject(c, m)
	if err != nil {
		return err
	}
	clock.Sleep(ctx, length)
	return heal()
}

// Role says which member a fault hits.
type Role string

// The roles of a voter.
const (
	Follower Role = "follower"
	Leader   Role = "leader"
)

// Member returns the first member that has the role now.
func (r Role) Member(ctx context.Context, c *cluster.Cluster) (*cluster.Member, error) {
	if r == Leader {
		return c.Leader(ctx)
	}
	followers, err := c.Followers(ctx)
	if err != nil {
		return nil, err
	}
	if len(followers) == 0 {
		return nil, errors.New("the cluster has no follower: start at least two members")
	}
	return followers[0], nil
}

// Fault is a kind of fault at a member with a role.
type Fault struct {
	Role Role
	Kind Kind
}

// At returns the fault of this kind at a member with the role.
func (k Kind) At(r Role) Fault { return Fault{r, k} }

// String returns a name like those of the scenarios, such as "follower-cut".
func (f Fault) String() string { return fmt.Sprint(f.Role, "-", f.Kind) }
