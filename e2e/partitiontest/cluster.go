// Package partitiontest is for Go developers who test their application, and starts real etcd clusters and injects
// faults into them. Start here to test how your application behaves in a partition, whether it uses quorumwise or the
// official client:
//
//	c := partitiontest.NewCluster(t)
//	app := startApp(t, c.Config())
//	c.Leader().Isolate()
//	// Check that app keeps working.
//	c.Heal()
//
// To cut one client off instead of a member, see [Cluster.NewHost]. For other faults, such as latency or slow disks,
// use package [cluster].
//
// The package needs no root, no etcd binary and no TestMain. Each member is a child process that executes the test
// binary again, where this package's init function runs etcd instead of the tests. Import it only from tests.
//
// Errors end the test with t.Fatal, so call the methods from the goroutine that runs the test. Parallel tests
// each start their own cluster. The files stepdown_test.go and election_test.go are complete examples.
package partitiontest

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

func init() {
	// Other roles belong to a TestMain that calls cluster.Main itself.
	if role := os.Getenv("QUORUMWISE_ROLE"); role == "etcd" || role == "shim" {
		cluster.Main(nil)
	}
}

const (
	// waitTimeout bounds every wait for the cluster. It is generous because CI machines can be slow.
	waitTimeout = time.Minute
	maxMembers  = 9
	// logTail is how many lines of each member's log a failed test prints.
	logTail = 3
)

// Option changes the cluster that [NewCluster] starts.
type Option func(*settings)

type settings struct{ cluster.Config }

// WithMembers sets the number of members, from 1 to 9. The default is 3.
func WithMembers(n int) Option { return func(s *settings) { s.Members = n } }

// WithShims runs a shim beside each member. Clients find the shims on Linux, where each member has its own
// loopback address.
func WithShims() Option { return func(s *settings) { s.Shims = maxMembers } }

// WithTLS makes the members require mutual TLS.
func WithTLS() Option { return func(s *settings) { s.TLS = true } }

// WithAuth makes the members require a user and password.
func WithAuth() Option { return func(s *settings) { s.Auth = true } }

// WithEtcd runs the given etcd program instead of the etcd in the test binary.
func WithEtcd(program string) Option { return func(s *settings) { s.Etcd = []string{program} } }

// Cluster is a running etcd cluster that belongs to one test.
type Cluster struct {
	t       testing.TB
	cluster *cluster.Cluster
	members []*Member
	hosts   []*Host
}

// NewCluster starts a cluster and waits until it has a leader. The cluster is removed when the test ends.
func NewCluster(t testing.TB, opts ...Option) *Cluster {
	t.Helper()
	network := cluster.NewRelays()
	t.Cleanup(func() { network.Close() })
	s := settings{cluster.Config{Network: network, Dir: t.TempDir(), Members: 3, StandardPorts: true}}
	for _, opt := range opts {
		opt(&s)
	}
	if s.Members < 1 || s.Members > maxMembers {
		t.Fatalf("partitiontest: WithMembers(%d): want 1 to %d", s.Members, maxMembers)
	}
	c := &Cluster{t: t}
	c.await("start the cluster", func(ctx context.Context) (err error) {
		c.cluster, err = cluster.Start(ctx, s.Config)
		return err
	})
	t.Cleanup(c.close)
	for _, m := range c.cluster.Members() {
		c.members = append(c.members, &Member{c: c, member: m})
	}
	return c
}

// Config returns a client configuration with the endpoints of all members, and with credentials if the
// cluster requires them. The user can read and write all keys.
func (c *Cluster) Config() clientv3.Config { return c.cluster.ClientConfig() }

// Endpoints returns the client URLs of all members.
func (c *Cluster) Endpoints() []string { return c.cluster.Endpoints() }

// Members returns all members, in the order of [Cluster.Endpoints].
func (c *Cluster) Members() []*Member { return slices.Clone(c.members) }

// Member returns the member with the given ID. Pass the MemberId from the header of a response to find the
// member that serves a watch or a lease.
func (c *Cluster) Member(id uint64) *Member {
	c.t.Helper()
	i := slices.IndexFunc(c.members, func(m *Member) bool { return m.member.ID() == id })
	if i < 0 {
		c.t.Fatalf("partitiontest: no member has the ID %x", id)
	}
	return c.members[i]
}

// Leader returns the leader among the members that are neither isolated nor frozen, and waits for an election if
// necessary. It fails the test if those members are not a majority.
func (c *Cluster) Leader() *Member {
	c.t.Helper()
	if !c.hasQuorum() {
		c.t.Fatal("partitiontest: there can be no leader, because no majority is free of faults: heal a member first")
	}
	var leader *Member
	c.poll("find the leader", func(ctx context.Context) bool {
		for _, leader = range c.working() {
			if leader.leads(ctx) {
				return true
			}
		}
		return false
	})
	return leader
}

// Follower returns a follower that is neither isolated nor frozen. Like [Cluster.Leader], it needs a majority of such
// members.
func (c *Cluster) Follower() *Member {
	c.t.Helper()
	leader := c.Leader()
	for _, m := range c.working() {
		if m != leader {
			return m
		}
	}
	c.t.Fatal("partitiontest: a cluster of one member has no follower")
	return nil
}

// Heal ends the faults of all members and hosts, and waits until every member serves again.
func (c *Cluster) Heal() {
	c.t.Helper()
	for _, m := range c.members {
		m.endFaults()
	}
	for _, h := range c.hosts {
		h.Heal()
	}
	c.awaitServing()
}

func (c *Cluster) working() []*Member {
	return slices.DeleteFunc(c.Members(), func(m *Member) bool { return m.isolated || m.frozen })
}

func (c *Cluster) hasQuorum() bool { return len(c.working()) > len(c.members)/2 }

// awaitServing waits until all members without a fault serve, provided that they are a majority.
func (c *Cluster) awaitServing() {
	c.t.Helper()
	if !c.hasQuorum() {
		return
	}
	for _, m := range c.working() {
		c.poll("wait until "+m.String()+" serves", m.serves)
	}
}

// updateLinks derives every link from the members' faults, so that healing one member leaves another isolated.
func (c *Cluster) updateLinks() {
	c.t.Helper()
	for _, from := range c.members {
		for _, to := range c.members {
			if from != to {
				fault := cluster.Fault{Drop: from.isolated || to.isolated}
				c.check("change the network", c.cluster.Network().Set(from.member.Name, to.member.Name, fault))
			}
		}
	}
}

func (c *Cluster) poll(action string, done func(context.Context) bool) {
	c.t.Helper()
	c.await(action, func(ctx context.Context) error {
		for !done(ctx) {
			if !clock.Sleep(ctx, 20*time.Millisecond) {
				return ctx.Err()
			}
		}
		return nil
	})
}

// await does not use the test's context, which is already cancelled when cleanup functions run.
func (c *Cluster) await(action string, do func(context.Context) error) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	c.check(action, do(ctx))
}

func (c *Cluster) check(action string, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("partitiontest: %s: %v", action, err)
	}
}

func (c *Cluster) close() {
	if c.t.Failed() {
		for _, m := range c.members {
			lines := strings.Split(strings.TrimSpace(m.member.Etcd().Output()), "\n")
			c.t.Logf("the log of %s ends with:\n%s", m, strings.Join(lines[max(0, len(lines)-logTail):], "\n"))
		}
	}
	c.check("stop the cluster", c.cluster.Close())
}
