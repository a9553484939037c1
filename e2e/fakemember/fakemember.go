// Package fakemember is for authors of unit tests of health checking and routing, and provides in-memory fakes of etcd
// members. The fakes answer a few of etcd's RPCs, but store no keys and do not run Raft. They use no sockets, so they
// work inside a [testing/synctest] bubble.
//
// The package is a building block of quorumwise's own tests, without a promise of compatibility. To test an application
// against real etcd, start with [github.com/quorumwise/quorumwise/e2e/partitiontest].
//
// Create a cluster with [New], use [Cluster.Dial] as the client's dialer, and inject faults with [Cluster.Set]:
//
//	c := fakemember.New("a:2379", "b:2379", "c:2379")
//	defer c.Close()
//	// Connect a client with grpc.WithContextDialer(c.Dial), and then take a follower's quorum away.
//	c.Set(func() { c.Members[1].Lost = true })
package fakemember

import (
	"net"
	"sync"
	"time"

	"math/rand/v2"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
)

// Cluster is a set of fake members. The first member is the initial leader.
type Cluster struct {
	// Members lists the members in the order in which they were added.
	Members []*Member
	// Routes maps each address to the members behind it. An address with several members acts as a load balancer, and
	// one with an empty list drops packets. If Routes is nil, each member is reached at its own Address.
	Routes map[string][]*Member
	// Balance chooses among the members of a route, under the lock of [Cluster.Set]. The default is a seeded random choice.
	Balance func(address string, members []*Member) *Member
	// Token, if set, enables authentication: every login returns this token, and all other unary calls must carry it.
	// Streams are not checked.
	Token string

	mu      sync.Mutex
	leader  *Member
	term    uint64
	changed chan struct{}
	closed  bool
	random  *rand.Rand
	dials   map[string]int
	shims   sync.WaitGroup
}

// Member is a fake etcd member. It has no fault by default. Change its fields inside [Cluster.Set].
type Member struct {
	// Address is the address at which [Cluster.Dial] reaches the member, unless [Cluster.Routes] is set.
	Address string
	// ID is the member's ID. By default, the members are numbered from 1.
	ID uint64
	// ClusterID is the cluster ID that the member reports. The default is 7.
	ClusterID uint64
	// Name is the member's name in the member list. It is empty by default, which makes clientv3's Sync skip the
	// member.
	Name string
	// URLs are the member's advertised client URLs. The default is "http://" followed by Address.
	URLs []string
	// Learner marks the member as a learner in the member list.
	Learner bool
	// ProxyFor, if set, makes the member act as a gRPC proxy: each response header has the IDs of a random one of these
	// members.
	ProxyFor []*Member
	// Frozen makes the member accept new connections but never read from them. Existing connections keep working.
	Frozen bool
	// CutOff imitates a partition from the other members: linearizable reads and logins block, and Puts time out after
	// 7 s. Unlike with Lost, the member still answers serializable reads, creates watches and renews leases, and its shim
	// still reports a quorum.
	CutOff bool
	// Lost imitates the loss of the quorum: all reads, Puts, grants, watch creations and lease renewals block, and the
	// member's shim reports no quorum.
	Lost bool
	// Deaf imitates a follower that forwards to a failed leader: reads succeed, but Puts, grants, watch creations and
	// lease renewals block.
	Deaf bool
	// Down makes the member refuse new connections.
	Down bool
	// Unreachable makes attempts to connect hang, and stops the shim's heartbeats. On existing connections, it blocks
	// the RPCs that serve as pings: health checks and calls to unknown services.
	Unreachable bool
	// Login makes Range and Status fail as they do for a client that has not authenticated. As in etcd, Range first
	// waits for the quorum.
	Login bool
	// Away is the latency that is added to each unary call, as for a member in another region.
	Away time.Duration
	// Removed leaves the member out of the member list.
	Removed bool
	// Writes, if set, is the error that every Put returns.
	Writes error
	// Watches, if set, makes the member refuse every new watch with this cancel reason.
	Watches string
	// Wrap, if set, wraps the client's end of each new connection.
	Wrap func(net.Conn) net.Conn
	// Extra, if set, registers additional gRPC services. Set it before the first connection.
	Extra func(*grpc.Server)
	// Silent stops the heartbeats of the member's shim. See [Cluster.AddShims].
	Silent bool
	// Wrong makes the member's shim report no quorum even though the member has one.
	Wrong bool
	// Heartbeat, if set, can modify each report before the member's shim sends it. It runs under the lock of
	// [Cluster.Set].
	Heartbeat func(*membership.Report)

	server
	cluster  *Cluster
	listener *Listener
	grpc     *grpc.Server
	requests map[string]int
}

type server struct {
	pb.UnimplementedKVServer
	pb.UnimplementedWatchServer
	pb.UnimplementedLeaseServer
	pb.UnimplementedClusterServer
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedAuthServer
}

// New returns a cluster with one healthy member for each address. It needs at least one address.
func New(addresses ...string) *Cluster {
	c := &Cluster{term: 2, changed: make(chan struct{}), random: rand.New(rand.NewPCG(1, 2)), dials: make(map[string]int)}
	for _, address := range addresses {
		c.Add(address)
	}
	c.leader = c.Members[0]
	return c
}

// Add adds a member with the next ID, and a route to it if Routes is set. Once clients have connected, call it only
// inside [Cluster.Set].
func (c *Cluster) Add(address string) *Member {
	m := &Member{Address: address, ID: uint64(len(c.Members) + 1), ClusterID: 7, cluster: c, requests: make(map[string]int)}
	if c.Members = append(c.Members, m); c.Routes != nil {
		c.Routes[address] = []*Member{m}
	}
	return m
}

// AddShims gives each member a fake shim, which sends heartbeats at the member's own address. It overwrites
// [Member.Extra]. Call it before the first connection.
func (c *Cluster) AddShims() {
	for _, m := range c.Members {
		shim := healthsvc.NewServer()
		m.Extra = func(s *grpc.Server) { healthpb.RegisterHealthServer(s, shim) }
		c.shims.Go(func() {
			for closed := false; !closed; time.Sleep(healthsvc.Beat) {
				c.mu.Lock()
				if closed = c.closed; !m.Silent && !m.Unreachable {
					report := membership.Report{Cluster: membership.ID(m.ClusterID), Member: membership.ID(m.ID),
						Leader: membership.ID(c.leader.ID), Term: c.term, Quorum: !m.Lost && !m.Wrong}
					if m.Heartbeat != nil {
						m.Heartbeat(&report)
					}
					shim.Publish(healthsvc.State{Report: report})
				}
				c.mu.Unlock()
			}
		})
	}
}

// Close stops all members and shims.
func (c *Cluster) Close() {
	defer c.shims.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for _, m := range c.Members {
		if m.grpc != nil {
			m.grpc.Stop()
		}
	}
}

// Set calls change with the cluster's lock held, and then lets blocked calls see the new state. Use it to modify the
// fields of the cluster or its members while clients are connected.
func (c *Cluster) Set(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	close(c.changed)
	c.changed = make(chan struct{})
}

// Elect makes m the leader of a new term.
func (c *Cluster) Elect(m *Member) { c.Set(func() { c.leader, c.term = m, c.term+1 }) }

// Restore imitates a restore from a snapshot: it resets the Raft term to 1 and makes m the leader.
func (c *Cluster) Restore(m *Member) { c.Set(func() { c.leader, c.term = m, 1 }) }

func (m *Member) start() {
	if m.grpc != nil {
		return
	}
	m.listener = Listen()
	m.grpc = grpc.NewServer(grpc.UnaryInterceptor(m.receive), grpc.UnknownServiceHandler(m.unknown),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second})) // etcd's default
	pb.RegisterKVServer(m.grpc, m)
	pb.RegisterWatchServer(m.grpc, m)
	pb.RegisterLeaseServer(m.grpc, m)
	pb.RegisterClusterServer(m.grpc, m)
	pb.RegisterMaintenanceServer(m.grpc, m)
	if m.Extra != nil {
		m.Extra(m.grpc)
	}
	if _, added := m.grpc.GetServiceInfo()[pb.Auth_ServiceDesc.ServiceName]; !added {
		pb.RegisterAuthServer(m.grpc, m)
	}
	go m.grpc.Serve(m.listener)
}

// Puts returns the number of Put requests that the members have received, and how many of them arrived at a member
// while [Member.Lost] was set.
func (c *Cluster) Puts() (all, lost int) {
	for _, m := range c.Members {
		all, lost = all+m.Requests("Put"), lost+m.Requests("Put while lost")
	}
	return all, lost
}

// Requests returns the number of calls that the member has received for a unary method, such as "Put", or for
// "LeaseKeepAlive". The name "token" counts the unary calls that carried a token, and a name such as "Put cancelled"
// counts the calls that ended during the delay of [Member.Away].
func (m *Member) Requests(method string) int {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	return m.requests[method]
}
