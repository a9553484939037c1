// Package cluster is for authors of test harnesses, and runs real etcd members and shims under network, process and
// disk faults. They run as child processes.
//
// To test an application, start with [github.com/quorumwise/quorumwise/e2e/partitiontest], which wraps this package.
// Use cluster directly for what that package lacks, such as one-way partitions, latency, slow disks, crashes,
// membership changes, restores, DNS names and load balancers.
//
// Call [Main] first in main or TestMain, normally as Main(nil).
// Then create a [Network], start a cluster on it, and inject a [Fault]:
//
//	network := cluster.NewRelays()
//	defer network.Close()
//	c, err := cluster.Start(ctx, cluster.Config{Network: network, Dir: dir})
//	if err != nil {
//		return err
//	}
//	defer c.Close()
//	// Connect a client with c.ClientConfig(), and then partition a member from its peers.
//	err = c.SetPeerFault(c.Members()[0], cluster.Fault{Drop: true})
//
// There are two networks. [NewRelays] connects the processes through TCP proxies on loopback, and needs no privileges.
// [NewHosts] uses Linux network namespaces, and needs root.
package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// Config describes the cluster that [Start] starts. Network and Dir are required, and all boolean options are off by
// default.
type Config struct {
	// Network is the network that the members run on. The caller closes it after the cluster.
	Network Network
	// Dir is the directory for the members' data and logs. It is created if necessary.
	Dir string
	// Members is the number of members. The default is 3.
	Members int
	// Shims is the number of members that have a shim, counted from the first member. The default is none.
	Shims int
	// Etcd lists the paths of etcd binaries, which are assigned to the members round-robin. An empty path or an empty
	// list selects the etcd that is linked into the current program.
	Etcd []string
	// Disks gives each member its own file system, which enables [Member.HangDisk]. It needs Linux and root.
	Disks bool

	// SlowDisks enables [Member.SlowDisk], and needs Linux. Without it, the members run with --unsafe-no-fsync.
	SlowDisks bool
	// TLS makes the members and shims serve TLS and require a client certificate.
	TLS bool
	// Auth enables etcd's authentication, with the users [RootUser] and [AppUser]. Shims log in as AppUser.
	Auth bool
	// Topology says how clients find the members. The default is [List].
	Topology Topology
	// ElectionTimeout sets --election-timeout for the members and shims. The default is 1 s.
	ElectionTimeout time.Duration
	// EtcdFlags are extra flags for each member. They override the flags that this package sets.
	EtcdFlags []string
	// ShimFlags are extra flags for each "quorumshim serve". They override the flags that this package sets.
	ShimFlags []string

	// StandardPorts makes each member advertise [Member.Endpoint], so that faults also affect clients
	// that discover it. On relays, that is port 2379 of a loopback address of its own, with the shim on
	// port 2378. Other ports are used where that is impossible, as on macOS.
	StandardPorts bool

	// ServerNames, if set, receives the default DNS names and IP addresses of a member's certificate, and returns those
	// to use instead. The first of the defaults is [Cluster.Name].
	ServerNames func(defaults []string) []string
}

// Cluster is a running etcd cluster.
type Cluster struct {
	cfg     Config
	members []*Member
	made    int
	token   string // etcd derives the IDs from this --initial-cluster-token.

	name     string
	balancer *balancer  // nil unless the topology has one
	ca       *authority // nil without TLS
	certs    Certs
	tls      *tls.Config // loaded from certs
}

// started counts the clusters of this process, to give each its own DNS name.
var started atomic.Int64

// Start starts a cluster, and waits until every member knows a leader and every shim listens. The caller must call
// [Cluster.Close].
func Start(ctx context.Context, cfg Config) (*Cluster, error) {
	if cfg.Members == 0 {
		cfg.Members = 3
	}
	c := &Cluster{cfg: cfg, token: filepath.Clean(cfg.Dir), name: fmt.Sprintf("etcd%d%s", started.Add(1), testDomain)}
	if err := c.start(ctx); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// prepare creates addresses, certificates and directories.
func (c *Cluster) prepare(ctx context.Context) error {
	if err := os.MkdirAll(filepath.Clean(c.cfg.Dir), 0o755); err != nil {
		return err
	}
	if err := c.setUpTopology(ctx); err != nil {
		return err
	}
	if c.cfg.TLS {
		if err := c.setUpTLS(); err != nil {
			return fmt.Errorf("create certificates: %w", err)
		}
	}
	for range c.cfg.Members {
		if _, err := c.member(); err != nil {
			return err
		}
	}
	return c.SetTargets(c.members...)
}

func (c *Cluster) start(ctx context.Context) error {
	if err := c.prepare(ctx); err != nil {
		return err
	}
	for _, m := range c.members {
		m.initial = c.initial()
		if err := m.startEtcd(); err != nil {
			return err
		}
		m.founded(ctx)
	}
	if err := c.ready(ctx); err != nil {
		return err
	}
	if c.cfg.Auth {
		if err := c.enableAuth(ctx); err != nil {
			return fmt.Errorf("enable authentication: %w", err)
		}
	}
	return c.startShims(ctx)
}

// startShims returns when all shims listen, so that the first client finds them.
func (c *Cluster) startShims(ctx context.Context) error {
	members := slices.DeleteFunc(c.Members(), func(m *Member) bool { return !m.HasShim })
	for _, m := range members {
		if err := m.StartShim(); err != nil {
			return err
		}
	}
	for _, m := range members {
		if err := m.shim.awaitListener(ctx, m.network, "the shim of "+m.Name, m.shimListen); err != nil {
			return err
		}
	}
	return nil
}

// Network returns the network that the cluster runs on.
func (c *Cluster) Network() Network { return c.cfg.Network }

// Members returns the current members, in the order in which they were added.
func (c *Cluster) Members() []*Member { return slices.Clone(c.members) }

// Leader asks every member for its status, and returns the leader that is reported with the highest Raft term. It
// retries until a member reports a leader or ctx is done. Directly after a fault, the result can still be the old
// leader.
func (c *Cluster) Leader(ctx context.Context) (*Member, error) {
	for {
		var leader uint64
		var term uint64
		for _, m := range c.members {
			if s, err := m.status(ctx, 300*time.Millisecond); err == nil && s.RaftTerm >= term && s.Leader != 0 {
				leader, term = s.Leader, s.RaftTerm
			}
		}
		for _, m := range c.members {
			if m.id == leader && leader != 0 {
				return m, nil
			}
		}
		if !clock.Sleep(ctx, 20*time.Millisecond) {
			return nil, fmt.Errorf("no member leads: %w", ctx.Err())
		}
	}
}

// Followers returns all members except [Cluster.Leader], including learners and members that are down.
func (c *Cluster) Followers(ctx context.Context) ([]*Member, error) {
	leader, err := c.Leader(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(c.Members(), func(m *Member) bool { return m == leader }), nil
}

// Transfer moves the leadership to the given member.
func (c *Cluster) Transfer(ctx context.Context, to *Member) error {
	leader, err := c.Leader(ctx)
	if err != nil || leader == to {
		return err
	}
	_, err = leader.client.MoveLeader(ctx, to.id)
	return err
}

// Add adds a member to the cluster, starts it and waits until it is ready. If learner is true, the member does not vote
// until [Cluster.Promote] is called.
func (c *Cluster) Add(ctx context.Context, learner bool) (*Member, error) {
	leader, err := c.Leader(ctx)
	if err != nil {
		return nil, err
	}
	m, err := c.member()
	if err != nil {
		return nil, err
	}
	add := leader.client.MemberAdd
	if learner {
		add = leader.client.MemberAddAsLearner
	}
	if err := again(ctx, func() error { _, err := add(ctx, []string{m.peerURL}); return err }); err != nil {
		return nil, fmt.Errorf("add %s: %w", m.Name, err)
	}
	c.awaitListing(ctx, m)
	m.initial, m.joins = c.initial(), true
	if err := m.Start(); err != nil {
		return nil, err
	}
	if c.cfg.Auth {
		if err := m.logInAsNewcomer(ctx, leader); err != nil {
			return nil, fmt.Errorf("log in at %s: %w; its log: %s", m.Name, err, m.etcd.Log)
		}
	}
	if err := m.Ready(ctx); err != nil || learner {
		return m, err
	}
	return m, c.SetTargets(c.members...)
}

// listingWait bounds the wait for the members to hear of a newcomer, because one of them may be down or cut off.
const listingWait = 2 * time.Second

// awaitListing waits until the other members list a newcomer. The newcomer asks one of them for the member list when it
// starts, and exits if that member has not applied the addition yet.
func (c *Cluster) awaitListing(ctx context.Context, newcomer *Member) {
	ctx, cancel := context.WithTimeout(ctx, listingWait)
	defer cancel()
	isNewcomer := func(listed *pb.Member) bool { return slices.Contains(listed.PeerURLs, newcomer.peerURL) }
	for _, m := range c.members {
		for m != newcomer {
			list, err := m.client.MemberList(ctx, clientv3.WithSerializable())
			if err != nil || slices.ContainsFunc(list.Members, isNewcomer) || !clock.Sleep(ctx, 10*time.Millisecond) {
				break
			}
		}
	}
}

// Promote makes a learner a voting member. It retries until the learner has caught up or ctx is done.
func (c *Cluster) Promote(ctx context.Context, m *Member) error {
	leader, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	if err := again(ctx, func() error { _, err := leader.client.MemberPromote(ctx, m.id); return err }); err != nil {
		return err
	}
	m.awaitPromotion(ctx)
	return c.SetTargets(c.members...)
}

// Remove removes a member from the cluster, and then kills its etcd and shim processes.
func (c *Cluster) Remove(ctx context.Context, m *Member) error {
	leader, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	if err := again(ctx, func() error { _, err := leader.client.MemberRemove(ctx, m.id); return err }); err != nil {
		return fmt.Errorf("remove %s: %w", m.Name, err)
	}
	c.members = slices.DeleteFunc(c.members, func(o *Member) bool { return o == m })
	return errors.Join(c.SetTargets(c.members...), m.close())
}

// Close kills all members, their shims and the load balancer. It does not close the network.
func (c *Cluster) Close() error {
	SetRecords(c.name)
	if c.balancer != nil {
		c.balancer.process.Kill()
	}
	var errs []error
	for _, m := range c.members {
		errs = append(errs, m.close())
	}
	return errors.Join(errs...)
}

// member plans a member: its name, its addresses and its directory.
func (c *Cluster) member() (*Member, error) {
	c.made++
	name := fmt.Sprintf("m%d", c.made)
	m := &Member{Name: name, cluster: c, number: c.made, network: c.cfg.Network, dir: filepath.Join(c.cfg.Dir, name), HasShim: c.made <= c.cfg.Shims}
	if n := len(c.cfg.Etcd); n > 0 {
		m.program = c.cfg.Etcd[(c.made-1)%n]
	}
	if err := os.MkdirAll(m.dir, 0o755); err != nil {
		return nil, err
	}
	c.members = append(c.members, m)
	if err := m.place(); err != nil {
		return nil, err
	}
	if c.cfg.Disks && simulated(m.network) == nil {
		disk, err := newDisk(m.dir)
		if err != nil {
			return nil, err
		}
		m.disk = disk
	}
	return m, nil
}

func (c *Cluster) initial() string {
	var all []string
	for _, m := range c.members {
		all = append(all, m.Name+"="+m.peerURL)
	}
	return strings.Join(all, ",")
}

func (c *Cluster) ready(ctx context.Context) error {
	for _, m := range c.members {
		if err := m.Ready(ctx); err != nil {
			return err
		}
	}
	return nil
}

// again repeats what etcd refuses for the moment, as changes of members right after another one.
func again(ctx context.Context, try func() error) error {
	for {
		err := try()
		if err == nil || !clock.Sleep(ctx, 100*time.Millisecond) {
			return err
		}
	}
}
