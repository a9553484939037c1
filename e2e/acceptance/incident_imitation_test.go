//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// likeKine answers as kine does, which stores etcd's keys in an SQL database: no header and no listed member has an ID.
type likeKine struct {
	pb.UnimplementedKVServer
	pb.UnimplementedClusterServer
}

func (likeKine) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: 1}}, nil
}

func (likeKine) MemberList(context.Context, *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	return &pb.MemberListResponse{Header: &pb.ResponseHeader{}, Members: []*pb.Member{{Name: "kine"}}}, nil
}

func TestServerWithoutAMemberIDIsNotCalledAProxy(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	server := grpc.NewServer()
	pb.RegisterKVServer(server, likeKine{})
	pb.RegisterClusterServer(server, likeKine{})
	go server.Serve(listener)
	defer server.Stop()

	endpoints := []string{listener.Addr().String()}
	cli := newClient(t, clientv3.Config{Endpoints: endpoints})
	gateway := gatewayStart(t, start(t, cluster.Config{Members: 1}), endpoints, "--grpc") // The cluster only gives it a network.
	for _, warnings := range []func() string{func() string { return fmt.Sprint(client.Warnings(cli)) }, gateway.Output} {
		eventually(t, setupTimeout, "a warning says what was observed", func() bool { return strings.Contains(warnings(), "answers without a member ID") })
		if strings.Contains(warnings(), " proxy") {
			t.Errorf("the server is called a proxy: %s", warnings())
		}
	}
}
