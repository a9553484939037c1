// Package fakemember is a cluster of etcd members in memory, as far as a client can tell their
// health. They store nothing. It is for tests, also in a synctest bubble.
package fakemember

import (
	"context"
	"net"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
)

// Cluster is a few members. The first one leads.
type Cluster struct {
	Members []*Member

	mu      sync.Mutex
	leader  *Member
	term    uint64
	changed chan struct{}
	closed  bool
	shims   sync.WaitGroup
}

// Member is one of them. Change its fields in [Cluster.Set].
type Member struct {
	Address     string
	Lost        bool                     // has no quorum: what needs one gets no answer
	Deaf        bool                     // forwards to a leader that is lost: only reads get an answer
	Down        bool                     // refuses connections
	Unreachable bool                     // connections to it are never made, and pings on open ones get no answer
	Login       bool                     // asks for one: reads are refused after consensus, and the status is
	Away        time.Duration            // how much later it answers, as one in another region
	Removed     bool                     // is not in the list of members
	Writes      error                    // what all writes are answered with
	Watches     string                   // why all watches are refused
	Wrap        func(net.Conn) net.Conn  // changes the connections of clients
	Extra       func(*grpc.Server)       // adds services before the first connection
	Silent      bool                     // its shim is, see AddShims
	Wrong       bool                     // its shim says that it has no quorum
	Heartbeat   func(*membership.Report) // changes each report of its shim, under the lock of [Cluster.Set]

	server
	id       uint64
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
}

// New returns members at these addresses.
func New(addresses ...string) *Cluster {
	c := &Cluster{term: 2, changed: make(chan struct{})}
	for i, a := range addresses {
		c.Members = append(c.Members, &Member{Address: a, id: uint64(i + 1), cluster: c, requests: make(map[string]int)})
	}
	c.leader = c.Members[0]
	return c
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
					report := membership.Report{Cluster: 7, Member: membership.ID(m.id),
						Leader: membership.ID(c.leader.id), Term: c.term, Quorum: !m.Lost && !m.Wrong}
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

// Dial connects to the member at an address.
func (c *Cluster) Dial(ctx context.Context, address string) (net.Conn, error) {
	c.mu.Lock()
	var m *Member
	for _, other := range c.Members {
		if other.Address == address && !other.Down && ctx.Err() == nil { // or a late call starts a member after Close
			m = other
		}
	}
	if m == nil {
		c.mu.Unlock()
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: net.UnknownNetworkError("connection refused by " + address)}
	}
	if m.Unreachable {
		c.mu.Unlock()
		<-ctx.Done()
		return nil, ctx.Err()
	}
	m.start()
	wrap := m.Wrap
	c.mu.Unlock()
	conn, err := m.listener.DialContext(ctx)
	if err == nil && wrap != nil {
		conn = wrap(conn)
	}
	return conn, err
}

func (m *Member) start() {
	if m.grpc != nil {
		return
	}
	m.listener = Listen()
	m.grpc = grpc.NewServer(grpc.UnaryInterceptor(m.receive), grpc.UnknownServiceHandler(m.unknown))
	pb.RegisterKVServer(m.grpc, m)
	pb.RegisterWatchServer(m.grpc, m)
	pb.RegisterLeaseServer(m.grpc, m)
	pb.RegisterClusterServer(m.grpc, m)
	pb.RegisterMaintenanceServer(m.grpc, m)
	if m.Extra != nil {
		m.Extra(m.grpc)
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

// Requests counts those that came for a method, such as "Put".
func (m *Member) Requests(method string) int {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	return m.requests[method]
}

func (m *Member) receive(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	method := info.FullMethod[strings.LastIndex(info.FullMethod, "/")+1:]
	m.count(method)
	m.cluster.mu.Lock()
	away := m.Away
	m.cluster.mu.Unlock()
	if away > 0 {
		select {
		case <-time.After(away):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	if method == "Check" {
		if err := m.reachable(ctx); err != nil {
			return nil, err
		}
	}
	if method == "Range" || method == "Put" {
		if err := m.quorum(ctx, method); err != nil {
			return nil, err
		}
	}
	return handle(ctx, req)
}

func (m *Member) count(method string) {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	if m.requests[method]++; m.Lost {
		m.requests[method+" while lost"]++
	}
}

// quorum waits until the member has one.
func (m *Member) quorum(ctx context.Context, method string) error {
	return m.waitWhile(ctx, func() bool { return m.Lost || m.Deaf && method != "Range" })
}

func (m *Member) reachable(ctx context.Context) error {
	return m.waitWhile(ctx, func() bool { return m.Unreachable })
}

// unknown refuses a call to a service that is not registered. That also answers a ping.
func (m *Member) unknown(_ any, s grpc.ServerStream) error {
	if err := m.reachable(s.Context()); err != nil {
		return err
	}
	return status.Error(codes.Unimplemented, "unknown service")
}

// waitWhile evaluates the condition under the cluster's lock after each change.
func (m *Member) waitWhile(ctx context.Context, condition func() bool) error {
	for {
		m.cluster.mu.Lock()
		waiting, changed := condition(), m.cluster.changed
		m.cluster.mu.Unlock()
		if !waiting {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (m *Member) header() *pb.ResponseHeader {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	return &pb.ResponseHeader{ClusterId: 7, MemberId: m.id, RaftTerm: m.cluster.term}
}

// Range implements pb.KVServer.
func (m *Member) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	resp := &pb.RangeResponse{Header: m.header()}
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	if m.Login {
		return nil, rpctypes.ErrGRPCUserEmpty
	}
	return resp, nil
}

// Put implements pb.KVServer.
func (m *Member) Put(context.Context, *pb.PutRequest) (*pb.PutResponse, error) {
	resp := &pb.PutResponse{Header: m.header()}
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	return resp, m.Writes
}

// Status implements pb.MaintenanceServer.
func (m *Member) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	resp := &pb.StatusResponse{Header: m.header()}
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	if m.Login {
		return nil, rpctypes.ErrGRPCUserEmpty
	}
	resp.Leader, resp.RaftTerm = m.cluster.leader.id, m.cluster.term
	return resp, nil
}

// MemberList implements pb.ClusterServer.
func (m *Member) MemberList(context.Context, *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	resp := &pb.MemberListResponse{Header: m.header()}
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	for _, o := range m.cluster.Members {
		if !o.Removed {
			resp.Members = append(resp.Members, &pb.Member{ID: o.id, ClientURLs: []string{"http://" + o.Address}})
		}
	}
	return resp, nil
}

// Watch implements pb.WatchServer: it creates what it is asked for, and tells of no event.
func (m *Member) Watch(s pb.Watch_WatchServer) error {
	for id := int64(1); ; id++ {
		if _, err := s.Recv(); err != nil {
			return err
		}
		if err := m.quorum(s.Context(), "Watch"); err != nil {
			return err
		}
		resp := &pb.WatchResponse{Header: m.header(), Created: true, WatchId: id}
		m.cluster.mu.Lock()
		if m.Watches != "" {
			resp.CancelReason, resp.Canceled, resp.WatchId = m.Watches, true, -1
		}
		m.cluster.mu.Unlock()
		if err := s.Send(resp); err != nil {
			return err
		}
	}
}

// LeaseKeepAlive implements pb.LeaseServer. Where the quorum is lost nobody gets an answer.
func (m *Member) LeaseKeepAlive(s pb.Lease_LeaseKeepAliveServer) error {
	m.count("LeaseKeepAlive")
	for {
		req, err := s.Recv()
		if err == nil {
			err = m.quorum(s.Context(), "LeaseKeepAlive")
		}
		if err == nil {
			err = s.Send(&pb.LeaseKeepAliveResponse{Header: m.header(), ID: req.GetID(), TTL: 5})
		}
		if err != nil {
			return err
		}
	}
}
