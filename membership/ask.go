package membership

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// probeKey is what the reads here ask for. Whether it exists does not matter.
var probeKey = []byte{0}

// CheckQuorum completes one linearizable read through the member at conn, which passes only after
// consensus and so shows that the member reaches a majority. A refusal for lack of permission comes
// after consensus too and passes, so no credentials are needed; it tells no ids.
//
// It returns Cluster, Member, Term, Revision and Quorum, and of a learner, which refuses, Learner with the
// error. A member that knows no leader refuses at once, one that is cut off may be silent for
// seconds: give ctx a deadline. [Explain] tells what an error means.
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

// CheckRead completes one read that the member answers by itself, a learner too. It returns Cluster,
// Member, Term and Revision.
func CheckRead(ctx context.Context, conn grpc.ClientConnInterface) (Report, error) {
	header, err := read(ctx, conn, true)
	return identity(header), err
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

// Status asks the member for all that it says of itself, also who leads. It waits for no other
// member, and so is no sign of a quorum. Where authentication is enabled ctx needs a token.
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
		is(err, rpctypes.ErrGRPCInvalidAuthToken) || is(err, rpctypes.ErrGRPCAuthOldRevision)
}

// is compares by text, since the codes changed between etcd's minor versions.
func is(err, known error) bool {
	return err != nil && rpctypes.ErrorDesc(err) == rpctypes.ErrorDesc(known)
}
