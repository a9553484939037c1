package command

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// stubMember is a member of a cluster that member 1 leads. It listens on loopback.
type stubMember struct {
	pb.UnimplementedKVServer
	pb.UnimplementedClusterServer
	pb.UnimplementedMaintenanceServer
	address     string
	header      *pb.ResponseHeader
	roster      []*pb.Member
	partitioned atomic.Bool

	forcedNewCluster atomic.Bool // It leads a cluster of its own, with the same IDs.
}

func startStubMembers(t *testing.T, count int) (members []*stubMember) {
	roster := make([]*pb.Member, count)
	for i := range roster {
		lis, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		id := uint64(i + 1)
		m := &stubMember{address: lis.Addr().String(), roster: roster, header: &pb.ResponseHeader{ClusterId: 0xc1, MemberId: id, RaftTerm: 2}}
		roster[i] = &pb.Member{ID: id, Name: fmt.Sprint("m", id), ClientURLs: []string{"http://" + m.address}}
		members = append(members, m)
		server := grpc.NewServer()
		pb.RegisterKVServer(server, m)
		pb.RegisterClusterServer(server, m)
		pb.RegisterMaintenanceServer(server, m)
		t.Cleanup(server.Stop)
		defer func() { go server.Serve(lis) }() // The roster has to be complete first.
	}
	return members
}

func (m *stubMember) Range(ctx context.Context, req *pb.RangeRequest) (*pb.RangeResponse, error) {
	if m.partitioned.Load() && !req.GetSerializable() {
		<-ctx.Done()
	}
	return &pb.RangeResponse{Header: m.header}, ctx.Err()
}

func (m *stubMember) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	if m.forcedNewCluster.Load() {
		return &pb.StatusResponse{Header: m.header, Version: "3.7.4", Leader: m.header.MemberId, RaftTerm: 3}, nil
	}
	return &pb.StatusResponse{Header: m.header, Version: "3.7.4", Leader: 1, RaftTerm: 2}, nil
}

func (m *stubMember) MemberList(context.Context, *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	if m.forcedNewCluster.Load() {
		return &pb.MemberListResponse{Header: m.header, Members: []*pb.Member{m.roster[m.header.MemberId-1]}}, nil
	}
	return &pb.MemberListResponse{Header: m.header, Members: m.roster}, nil
}

// startStubShim runs a shim until it reports a healthy member, and returns its port and its metrics URL.
func startStubShim(t *testing.T, m *stubMember) (port, metrics string) {
	port, address := testport.Free(t), "127.0.0.1:"+testport.Free(t)
	start(t, "serve", "--etcd-endpoint", m.address, "--listen", "127.0.0.1:"+port, "--metrics-listen", address, "--drain-time=0", "--drop-late-writes=false")
	metrics = "http://" + address + "/metrics"
	awaitPage(t, metrics, "quorumshim_serving 1", "quorumshim_check_seconds_count [1-9]")
	return port, metrics
}
