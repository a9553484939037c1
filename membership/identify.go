package membership

import (
	"context"
	"errors"
	"io"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
)

// Identify finds out which member conn leads to. The report has Cluster, Member, Term and Revision set. It needs
// neither a quorum nor credentials.
func Identify(ctx context.Context, conn grpc.ClientConnInterface) (Report, error) {
	if report, err := CheckRead(ctx, conn); err != nil || report.Member != 0 {
		return report, err
	}
	// A refused read has no response header, but a refused watch has one.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return Report{}, err
	}
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: probeKey}}
	if err := stream.Send(&pb.WatchRequest{RequestUnion: create}); err != nil && !errors.Is(err, io.EOF) {
		return Report{}, err // After io.EOF, Recv returns the cause.
	}
	resp, err := stream.Recv()
	return identity(resp.GetHeader()), err
}

// IsUnknownUser reports whether etcd attributes the calls on conn to a user that does not exist. This happens when they
// carry no auth token and the common name of the client certificate is not an etcd user. etcd then logs a stack trace
// for every quorum check. IsUnknownUser makes one RPC, and returns false if the member does not answer.
func IsUnknownUser(ctx context.Context, conn grpc.ClientConnInterface) bool {
	// Only calls for administrators distinguish an unknown user from a missing permission. This one changes
	// nothing, and hashes nothing because its revision is in the future.
	_, err := pb.NewMaintenanceClient(conn).HashKV(ctx, &pb.HashKVRequest{Revision: math.MaxInt64})
	return is(err, rpctypes.ErrGRPCUserNotFound)
}
