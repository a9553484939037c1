package client_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/client"
)

func TestOutcomeUnknown(t *testing.T) {
	for _, tt := range []struct {
		err  error
		want bool
	}{
		{nil, false},
		{context.DeadlineExceeded, true},
		{context.Canceled, true},
		{fmt.Errorf("put: %w", context.DeadlineExceeded), true},
		{status.Error(codes.DeadlineExceeded, "context deadline exceeded"), true},
		{status.Error(codes.Unavailable, "error reading from server: EOF"), true},
		{status.Error(codes.Unavailable, "error reading from server: quorumwise: left etcd member 1"), true},
		{status.Error(codes.Unavailable, "error reading from server: quorumwise: left etcd member 1: transport: Error while dialing"), true},
		{status.Error(codes.ResourceExhausted, "grpc: received message larger than max (9 vs. 4)"), true}, // the answer
		{status.Error(codes.Unknown, "raft proposal dropped"), false},
		{status.Error(codes.Unknown, "auth: revision in header is old"), false},
		{errors.New("anything else"), true},
		{rpctypes.ErrTimeout, true},
		{rpctypes.ErrTimeoutDueToLeaderFail, true},
		{rpctypes.ErrTimeoutDueToConnectionLost, true},
		{rpctypes.ErrGRPCTimeoutWaitAppliedIndex, true},
		{rpctypes.ErrLeaderChanged, true},
		{rpctypes.ErrNoLeader, true},
		{rpctypes.ErrStopped, true},
		{rpctypes.ErrCorrupt, true},
		{rpctypes.ErrNoSpace, true}, // etcd applies the write that crosses the quota, and then answers with this error.
		{rpctypes.ErrGRPCNoSpace, true},
		{fmt.Errorf("put: %w", rpctypes.ErrNoSpace), true},
		{rpctypes.ErrRequestTooLarge, false},
		{rpctypes.ErrTooManyRequests, false},
		{rpctypes.ErrPermissionDenied, false},
		{rpctypes.ErrInvalidAuthToken, false},
		{rpctypes.ErrLeaseNotFound, false},
		{rpctypes.ErrCompacted, false},
		{rpctypes.ErrDuplicateKey, false},
		{fmt.Errorf("put: %w", rpctypes.ErrEmptyKey), false},
		{clientv3.ErrNoAvailableEndpoints, false},
		{status.Error(codes.Unavailable, `last connection error: connection error: desc = "transport: Error while dialing: dial tcp 127.0.0.1:1: connect: connection refused"`), false},
		{status.Error(codes.Unavailable, `connection error: desc = "transport: authentication handshake failed: tls: first record does not look like a TLS handshake"`), false},
	} {
		if got := client.OutcomeUnknown(tt.err); got != tt.want {
			t.Errorf("%v: %v, want %v", tt.err, got, tt.want)
		}
	}
}

func TestOutcomeIsKnownWhenGRPCCannotConnect(t *testing.T) {
	for step, dial := range map[string]func(context.Context, string) (net.Conn, error){
		"dial": func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed },
		"handshake": func(context.Context, string) (net.Conn, error) {
			conn, peer := net.Pipe()
			return conn, peer.Close()
		},
	} {
		conn, err := grpc.NewClient("passthrough:///member", grpc.WithContextDialer(dial), grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{})))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := pb.NewKVClient(conn).Put(t.Context(), &pb.PutRequest{}); err == nil || client.OutcomeUnknown(err) {
			t.Errorf("after a failed %s: got %v, want an error with a known outcome", step, err)
		}
	}
}
