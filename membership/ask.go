package membership

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// probeKey is what the reads here ask for. Whether it exists does not matter.
var probeKey = []byte{0}

// CheckQuorum tests whether the member at conn can reach a quorum. It makes one linearizable read, whose ReadIndex
// needs the leader and a majority. On success, the report has Cluster, Member, Term, Revision and Quorum set.
//
// No credentials are needed. etcd checks permissions after the ReadIndex, so a denied read counts as a success too. The
// report then has only Quorum set.
//
// Give ctx a deadline: a member without a leader fails at once, but a partitioned member may not answer for seconds. A
// learner rejects the read, and the error then comes with a report that has Learner set. [Explain] describes an error
// for an operator.
func CheckQuorum(ctx context.Context, conn grpc.ClientConnInterface) (Report, error) {
	ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
	header, err := read(ctx, conn, false)
	if err != nil {
		return Report{Learner: is(err, rpctypes.ErrGRPCNotSupportedForLearner)}, err
	}
	r := identity(header)
	r.Quorum = true
	return r, nil
}

// CheckRead tests whether the member at conn answers a serializable read, which needs no quorum and also works on a
// learner. The report has Cluster, Member, Term and Revision set. If etcd denies the read for lack of permission, the
// report is empty and the error is nil.
func CheckRead(ctx context.Context, conn grpc.ClientConnInterface) (Report, error) {
	header, err := read(ctx, conn, true)
	return identity(header), err
}

// Ping reports whether the gRPC server of the member at conn answers. That needs no quorum, no login and no disk, whereas
// even a serializable read would wait for a slow disk.
func Ping(ctx context.Context, conn grpc.ClientConnInterface) bool {
	_, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{})
	return err == nil || status.Code(err) == codes.Unimplemented
}

func read(ctx context.Context, conn grpc.ClientConnInterface, serializable bool) (*pb.ResponseHeader, error) {
	resp, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{
		Key: probeKey, Limit: 1, CountOnly: true, Serializable: serializable,
	})
	if refused(err) {
		return nil, nil
	}
	return resp.GetHeader(), err
}

// Status calls etcd's Status RPC on the member at conn, and sets all fields of the report except Quorum, Draining and
// Reason. The member answers from its local state, so success does not show that it has a quorum. If etcd requires
// authentication, wrap conn with [Login.Conn].
func Status(ctx context.Context, conn grpc.ClientConnInterface) (Report, error) {
	resp, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
	if err != nil {
		return Report{}, err
	}
	r := identity(resp.GetHeader())
	r.Leader, r.Term, r.Learner, r.Version = ID(resp.GetLeader()), resp.GetRaftTerm(), resp.GetIsLearner(), resp.GetVersion()
	r.Alarms, r.Corrupt = alarms(resp.GetErrors(), r.Member)
	return r, nil
}

func identity(h *pb.ResponseHeader) Report {
	return Report{Cluster: ID(h.GetClusterId()), Member: ID(h.GetMemberId()), Term: h.GetRaftTerm(), Revision: h.GetRevision()}
}

// refused reports whether etcd found the caller without permission.
func refused(err error) bool {
	return is(err, rpctypes.ErrGRPCUserEmpty) || is(err, rpctypes.ErrGRPCPermissionDenied) ||
		is(err, rpctypes.ErrGRPCInvalidAuthToken) || IsOutdatedToken(err)
}

// is compares by text, since the codes changed between etcd's minor versions.
func is(err, known error) bool {
	return err != nil && rpctypes.ErrorDesc(err) == rpctypes.ErrorDesc(known)
}
