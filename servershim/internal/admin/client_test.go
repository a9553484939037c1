package admin

import (
	"context"
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/membership/endpoint"
)

// authMember answers every login in one way, and refuses to list the members.
type authMember struct {
	pb.UnimplementedAuthServer
	pb.UnimplementedClusterServer
	loginErr error
}

func (m authMember) Authenticate(context.Context, *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	return &pb.AuthenticateResponse{Token: "token"}, m.loginErr
}

func (authMember) MemberList(context.Context, *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	return nil, rpctypes.ErrGRPCUserEmpty
}

// clientWithUser starts an authMember, and lists it after the other endpoints.
func clientWithUser(t *testing.T, loginErr error, others ...endpoint.Endpoint) *Client {
	lis, e := listen(t)
	server := grpc.NewServer()
	pb.RegisterAuthServer(server, authMember{loginErr: loginErr})
	pb.RegisterClusterServer(server, authMember{})
	go server.Serve(lis)
	t.Cleanup(server.Stop)
	config := Config{Endpoints: append(others, e), User: "root", Timeout: time.Hour}
	config.Dialer.Timeout = time.Hour
	c, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestLoginDoesNotWaitForAFrozenEndpoint(t *testing.T) {
	_, frozen := listen(t)
	for _, loginErr := range []error{nil, rpctypes.ErrGRPCAuthNotEnabled} {
		c := clientWithUser(t, loginErr, frozen)
		if err := c.logIn(t.Context()); err != nil || !c.loggedIn {
			t.Errorf("with the answer %v: %v, logged in: %v", loginErr, err, c.loggedIn)
		}
	}
}

func TestLoginWithoutQuorumIsAnOutage(t *testing.T) {
	if _, err := clientWithUser(t, rpctypes.ErrGRPCNoLeader).SurveyCluster(t.Context()); !errors.As(err, new(OutageError)) {
		t.Errorf("got %T %[1]v", err)
	}
}
