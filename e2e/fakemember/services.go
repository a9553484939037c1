package fakemember

import (
	"context"
	"io"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

func (m *Member) receive(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	method := info.FullMethod[strings.LastIndex(info.FullMethod, "/")+1:]
	tokens := metadata.ValueFromIncomingContext(ctx, rpctypes.TokenFieldNameGRPC)
	if m.count(method); len(tokens) > 0 {
		m.count("token")
	}
	m.cluster.mu.Lock()
	away, token := m.Away, m.cluster.Token
	m.cluster.mu.Unlock()
	if away > 0 {
		select {
		case <-time.After(away):
		case <-ctx.Done():
			m.count(method + " cancelled")
			return nil, ctx.Err()
		}
	}
	if method == "Check" {
		if err := m.reachable(ctx); err != nil {
			return nil, err
		}
	}
	if method == "Range" || method == "Put" || method == "LeaseGrant" {
		if err := m.quorum(ctx, method); err != nil {
			return nil, err
		}
	}
	if err := m.waitWhileCutOff(ctx, method, needsQuorum(req)); err != nil {
		return nil, err
	}
	if token != "" && method != "Authenticate" && !slices.Contains(tokens, token) {
		return nil, rpctypes.ErrGRPCUserEmpty
	}
	return handle(ctx, req)
}

// requestTimeout is etcd's default.
const requestTimeout = 7 * time.Second

func (m *Member) waitWhileCutOff(ctx context.Context, method string, needsQuorum bool) error {
	if method == "Put" {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, requestTimeout, rpctypes.ErrGRPCTimeout)
		defer cancel()
	}
	if err := m.waitWhile(ctx, func() bool { return m.CutOff && needsQuorum }); err != nil {
		return context.Cause(ctx)
	}
	return nil
}

func needsQuorum(req any) bool {
	switch r := req.(type) {
	case *pb.RangeRequest:
		return !r.GetSerializable()
	case *pb.PutRequest, *pb.AuthenticateRequest:
		return true
	}
	return false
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
	if m.ProxyFor != nil {
		m = m.cluster.anyOf(m.ProxyFor)
	}
	return &pb.ResponseHeader{ClusterId: m.ClusterID, MemberId: m.ID, RaftTerm: m.cluster.term}
}

// Authenticate implements pb.AuthServer. It accepts any password and returns [Cluster.Token]. If that is empty, it
// reports that authentication is not enabled.
func (m *Member) Authenticate(context.Context, *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	resp := &pb.AuthenticateResponse{Header: m.header()}
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	if resp.Token = m.cluster.Token; resp.Token == "" {
		return nil, rpctypes.ErrGRPCAuthNotEnabled
	}
	return resp, nil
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
	resp.Leader, resp.RaftTerm = m.cluster.leader.ID, m.cluster.term
	return resp, nil
}

// MemberList implements pb.ClusterServer.
func (m *Member) MemberList(context.Context, *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	resp := &pb.MemberListResponse{Header: m.header()}
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	for _, o := range m.cluster.Members {
		if !o.Removed && o.ClusterID == resp.Header.ClusterId {
			urls := o.URLs
			if urls == nil {
				urls = []string{"http://" + o.Address}
			}
			resp.Members = append(resp.Members, &pb.Member{ID: o.ID, Name: o.Name, ClientURLs: urls, IsLearner: o.Learner})
		}
	}
	return resp, nil
}

// Watch implements pb.WatchServer. It confirms the creation of watches, but never sends an event.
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

// LeaseKeepAlive implements pb.LeaseServer. It renews any lease with a TTL of 5 s, but blocks while Lost or Deaf is
// set.
func (m *Member) LeaseKeepAlive(s pb.Lease_LeaseKeepAliveServer) error {
	m.count("LeaseKeepAlive")
	for {
		req, err := s.Recv()
		if err == io.EOF {
			return nil
		}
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
