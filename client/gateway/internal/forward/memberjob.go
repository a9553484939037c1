package forward

// Defragment, Hash and HashKV work on the database of one member, and the gateway's address stands for all. A job that calls
// it once for each member would reach the same one every time, and report success while the others stay full or corrupt.
// The gateway cannot send the calls to the members in turn: a job may visit a repeated URL only once, and Status has to
// describe the member that was defragmented.

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// errMemberJob names no member, because its client need not have logged in. etcd's clients do not retry its code. That is
// not FailedPrecondition, because the JSON API passes a request that fails with that code on to a member of etcd 3.4.
var errMemberJob = status.Error(codes.Aborted,
	"quorumwise: the gateway refuses Defragment, Hash and HashKV, because they would reach only one of several members: "+
		"send them to each member's own address, as in the gateway's --endpoints")

func isMemberJob(name string) bool {
	return name == pb.Maintenance_Defragment_FullMethodName || name == pb.Maintenance_Hash_FullMethodName || name == pb.Maintenance_HashKV_FullMethodName
}

// admitMemberJob fails unless the cluster has only one member. It asks for the member list with the caller's metadata,
// because the gateway may have the address of only one member, and no login of its own.
func (c *Config) admitMemberJob(ctx context.Context) error {
	list, err := pb.NewClusterClient(c.Channel).MemberList(ctx, &pb.MemberListRequest{}, c.callerOf(ctx))
	if err != nil {
		return err
	}
	if len(list.GetMembers()) > 1 {
		return errMemberJob
	}
	return nil
}

// AdmitMemberJob returns why an HTTP request that is to be relayed may not defragment or hash a member. Its context is as
// for a call on [Server.Local].
func (s *Server) AdmitMemberJob(ctx context.Context) error {
	return s.config.admitMemberJob(peer.NewContext(ctx, peerOf(ctx)))
}
