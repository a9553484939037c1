package twin

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"
)

// mayBeInvalidWrite reports whether a member can reject the call before it proposes it, and so without a leader. An outage
// draws no such call, because here we are known to differ: every write waits at the gate for a leader, so no member sees it.
func (c outageCall) mayBeInvalidWrite() bool {
	if proto.Size(c.message) > embed.DefaultMaxRequestBytes {
		return true
	}
	if c.requiresLeader {
		return false // etcd looks at that header before it looks at the request.
	}
	switch r := c.message.(type) {
	case *pb.PutRequest:
		return mayBeInvalidPut(r)
	case *pb.DeleteRangeRequest:
		return len(r.GetKey()) == 0
	case *pb.TxnRequest:
		lacksKey := slices.ContainsFunc(r.GetCompare(), func(c *pb.Compare) bool { return len(c.GetKey()) == 0 })
		return lacksKey || mayBeInvalidBranch(r.GetSuccess()) || mayBeInvalidBranch(r.GetFailure())
	case *v3lockpb.UnlockRequest:
		return len(r.GetKey()) == 0
	case *v3electionpb.ResignRequest:
		return len(r.GetLeader().GetKey()) == 0
	case *pb.MemberAddRequest, *pb.MemberRemoveRequest:
		return true // They are drawn to fail, so that the members stay the same.
	}
	return false
}

func mayBeInvalidPut(r *pb.PutRequest) bool {
	return len(r.GetKey()) == 0 || r.GetIgnoreValue() || r.GetIgnoreLease()
}

// mayBeInvalidBranch accepts reads and one write. Further writes, also in a nested transaction, could have the same key.
func mayBeInvalidBranch(ops []*pb.RequestOp) bool {
	writes := 0
	for _, op := range ops {
		switch {
		case len(op.GetRequestRange().GetKey()) > 0:
		case len(op.GetRequestDeleteRange().GetKey()) > 0, !mayBeInvalidPut(op.GetRequestPut()):
			writes++
		default:
			return true
		}
	}
	return writes > 1
}
