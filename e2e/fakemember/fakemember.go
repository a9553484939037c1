// Package fakemember is a cluster of etcd members in memory, as far as a client can tell their
// health. They store nothing. It is for tests, also in a synctest bubble.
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

// Cluster is a few members. The first one leads.
type Cluster struct {
	Members []*Member
	// Routes, unless nil, says where each address leads instead of the members' own Address. An address with
	// several members is a load balancer, and one with none drops packets.
	Routes map[string][]*Member
	// Balance chooses among the members of a route, under the lock of [Cluster.Set]. The default is a seeded random choice.
	Balance func(address string, members []*Member) *Member
	// Token, unless empty, is what every login gets, and what calls other than watches need.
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

// Member is one of them. Change its fields in [Cluster.Set].
type Member struct {
	Address       string
	ID, ClusterID uint64
	Name          string                   // in the list of members; Sync skips those without one
	URLs          []string                 // what it advertises; the default is its Address
	Learner       bool                     // in the list of members
	ProxyFor      []*Member                // it answers each call with the IDs of one of these
	Frozen        bool                     // accepts new connections, but never reads from them
	CutOff        bool                     // like Lost, but it answers serializable reads and creates watches
	Lost          bool                     // has no quorum: what needs one gets no answer
	Deaf          bool                     // forwards to a leader that is lost: only reads get an answer
	Down          bool                     // refuses connections
	Unreachable   bool                     // connections to it are never made, and pings on open ones get no answer
	Login         bool                     // asks for one: reads are refused after consensus, and the status is
	Away          time.Duration            // how much later it answers, as one in another region
	Removed       bool                     // is not in the list of members
	Writes        error                    // what all writes are answered with
	Watches       string                   // why all watches are refused
	Wrap          func(net.Conn) net.Conn  // changes the connections of clients
	Extra         func(*grpc.Server)       // adds services before the first connection
	Silent        bool                     // its shim is, see AddShims
	Wrong         bool                     // its shim says that it has no quorum
	Heartbeat     func(*membership.Report) // changes each report of its shim, under the lock of [Cluster.Set]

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

// New returns members at these addresses.
func New(addresses ...string) *Cluster {
	c := &Cluster{term: 2, changed: make(chan struct{}), random: rand.New(rand.NewPCG(1, 2)), dials: make(map[string]int)}
	for _, address := range addresses {
		c.Add(address)
	}
	c.leader = c.Members[0]
	return c
}

// Add adds a member with the next ID, and its route. Once there are connections, call it in [Cluster.Set].
func (c *Cluster) Add(address string) *Member {
	m := &Member{Address: address, ID: uint64(len(c.Members) + 1), ClusterID: 7, cluster: c, requests: make(map[string]int)}
	if c.Members = append(c.Members, m); c.Routes != nil {
		c.Routes[address] = []*Member{m}
	}
	return m
}

// AddShims puts one beside each member. To be called before the first connection.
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

// Close ends all members.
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

// Set changes members.
func (c *Cluster) Set(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	close(c.changed)
	c.changed = make(chan struct{})
}

// Elect makes m the leader of a new term.
func (c *Cluster) Elect(m *Member) { c.Set(func() { c.leader, c.term = m, c.term+1 }) }

// Restore makes a member the leader of the cluster as it was long ago: its terms begin anew.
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

// Puts counts those that came, and those of them that came to members while they were lost.
func (c *Cluster) Puts() (all, lost int) {
	for _, m := range c.Members {
		all, lost = all+m.Requests("Put"), lost+m.Requests("Put while lost")
	}
	return all, lost
}

// Requests counts those that came for a method, such as "Put". "token" counts the unary calls that carried one, and
// "Put cancelled" those that ended during the delay of Away.
func (m *Member) Requests(method string) int {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	return m.requests[method]
}
