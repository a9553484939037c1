package twin

import (
	"bytes"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/e2e/internal/wire"
)

// request is one unary call, or one with a single request and a stream of responses that ends by itself.
type request struct {
	method  string
	message proto.Message
}

// leaseIDs are granted at the start of each program. Clients choose IDs from the whole range of 64 bits.
var leaseIDs = []int64{7, 1<<62 + 1, -3}

const (
	unknownLease = 99
	// leaseTTL outlasts any program. It is in seconds.
	leaseTTL = 3600
)

// keys are few, so that the steps of a program meet at them.
var keys = []string{"a/0", "a/0", "a/1", "a/2", "b/0", "b/1", "\xff\x00"}

func (d dice) key() []byte {
	if d.chance(0.02) {
		return nil // etcd rejects it.
	}
	return []byte(oneOf(d, keys...))
}

// span draws one key, a prefix or all keys.
func (d dice) span() (key, end []byte) {
	switch d.IntN(5) {
	case 0:
		return []byte{0}, []byte{0}
	case 1, 2:
		return []byte(limitedPrefix), []byte(clientv3.GetPrefixRangeEnd(limitedPrefix))
	}
	return d.key(), nil
}

// value draws sizes on both sides of a frame, a window, etcd's limit for a request, and its limit for a message.
func (d dice) value() []byte {
	size := oneOf(d, 0, 1, 8, 8, 8, 100, 3<<10)
	if d.chance(0.08) {
		size = oneOf(d, 20<<10, 20<<10, 100<<10, 100<<10, 300<<10, 1200<<10, 1600<<10, 3<<20)
	}
	return bytes.Repeat([]byte{byte(d.IntN(256))}, size)
}

func (d dice) lease() int64 {
	if d.chance(0.07) {
		return unknownLease
	}
	return oneOf(d, leaseIDs...)
}

func (d dice) put() *pb.PutRequest {
	return &pb.PutRequest{
		Key: d.key(), Value: d.value(), Lease: orZero(d, 0.25, d.lease()),
		PrevKv: d.chance(0.3), IgnoreValue: d.chance(0.03), IgnoreLease: d.chance(0.03),
	}
}

func (d dice) rangeRequest() *pb.RangeRequest {
	key, end := d.span()
	return &pb.RangeRequest{
		Key: key, RangeEnd: end, Limit: orZero[int64](d, 0.2, 2), Revision: orZero(d, 0.15, oneOf[int64](d, 1, 3, 10, 1<<40)),
		SortOrder: orZero(d, 0.2, pb.RangeRequest_DESCEND), SortTarget: orZero(d, 0.1, pb.RangeRequest_MOD),
		Serializable: d.chance(0.35), KeysOnly: d.chance(0.15), CountOnly: d.chance(0.1), MinModRevision: orZero[int64](d, 0.1, 5),
	}
}

func (d dice) deleteRange() *pb.DeleteRangeRequest {
	key, end := d.span()
	return &pb.DeleteRangeRequest{Key: key, RangeEnd: end, PrevKv: d.chance(0.3)}
}

func (d dice) txn() *pb.TxnRequest {
	txn := &pb.TxnRequest{Success: d.operations(), Failure: d.operations()}
	for range d.IntN(3) {
		txn.Compare = append(txn.Compare, &pb.Compare{
			Key: d.key(), Target: pb.Compare_VERSION, Result: oneOf(d, pb.Compare_EQUAL, pb.Compare_GREATER),
			TargetUnion: &pb.Compare_Version{Version: d.Int64N(2)},
		})
	}
	return txn
}

func (d dice) operations() (ops []*pb.RequestOp) {
	for range d.IntN(3) {
		op := &pb.RequestOp{}
		switch d.IntN(8) {
		case 0:
			op.Request = &pb.RequestOp_RequestTxn{RequestTxn: d.txn()}
		case 1:
			op.Request = &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: bounded(d.deleteRange())}
		case 2, 3, 4:
			op.Request = &pb.RequestOp_RequestRange{RequestRange: d.rangeRequest()}
		default:
			op.Request = &pb.RequestOp_RequestPut{RequestPut: d.put()}
		}
		ops = append(ops, op)
	}
	return ops
}

// bounded replaces an open end with one behind all keys. Only then does etcd refuse a transaction that deletes a key and
// puts it too. It applies the other form, and after a compaction at that revision, a read of the key crashes the member.
func bounded(r *pb.DeleteRangeRequest) *pb.DeleteRangeRequest {
	if string(r.RangeEnd) == "\x00" {
		r.RangeEnd = []byte("\xff\xff")
	}
	return r
}

func (d dice) keyValueRequest() request {
	switch d.IntN(10) {
	case 0:
		return request{pb.KV_DeleteRange_FullMethodName, d.deleteRange()}
	case 1, 2:
		return request{pb.KV_Txn_FullMethodName, d.txn()}
	case 3, 4, 5:
		return request{pb.KV_Range_FullMethodName, d.rangeRequest()}
	}
	return request{pb.KV_Put_FullMethodName, d.put()}
}

// otherRequest draws from the rest of the API. It leaves out the calls that would make a cluster unhealthy, or its
// members other than those of its twin.
func (d dice) otherRequest(api wire.API) request {
	election := []byte(oneOf(d, lockNames...))
	choices := []request{
		{pb.Lease_LeaseGrant_FullMethodName, &pb.LeaseGrantRequest{ID: oneOf(d, leaseIDs...), TTL: leaseTTL}},
		{pb.Lease_LeaseGrant_FullMethodName, &pb.LeaseGrantRequest{TTL: 1 << 60}},
		{pb.Lease_LeaseRevoke_FullMethodName, &pb.LeaseRevokeRequest{ID: d.lease()}},
		{pb.Lease_LeaseTimeToLive_FullMethodName, &pb.LeaseTimeToLiveRequest{ID: d.lease(), Keys: d.chance(0.5)}},
		{pb.Lease_LeaseLeases_FullMethodName, &pb.LeaseLeasesRequest{}},
		{pb.Cluster_MemberList_FullMethodName, &pb.MemberListRequest{Linearizable: d.chance(0.5)}},
		{pb.Cluster_MemberRemove_FullMethodName, &pb.MemberRemoveRequest{ID: 1}},
		{pb.Cluster_MemberAdd_FullMethodName, &pb.MemberAddRequest{PeerURLs: []string{"no URL"}}},
		{pb.Maintenance_Status_FullMethodName, &pb.StatusRequest{}},
		{pb.Maintenance_Alarm_FullMethodName, &pb.AlarmRequest{}},
		{pb.Maintenance_HashKV_FullMethodName, &pb.HashKVRequest{Revision: 1}},
		{pb.Maintenance_Snapshot_FullMethodName, &pb.SnapshotRequest{}},
		{pb.Auth_AuthStatus_FullMethodName, &pb.AuthStatusRequest{}},
		{pb.Auth_UserGet_FullMethodName, &pb.AuthUserGetRequest{Name: oneOf(d, appUser, rootUser).name}},
		{pb.Auth_RoleList_FullMethodName, &pb.AuthRoleListRequest{}},
		{pb.Auth_RoleAdd_FullMethodName, &pb.AuthRoleAddRequest{Name: "new"}},
		{pb.Auth_Authenticate_FullMethodName, &pb.AuthenticateRequest{Name: appUser.name, Password: "wrong"}},
		{v3lockpb.Lock_Unlock_FullMethodName, &v3lockpb.UnlockRequest{Key: d.key()}},
		{v3electionpb.Election_Leader_FullMethodName, &v3electionpb.LeaderRequest{Name: election}},
		{v3electionpb.Election_Resign_FullMethodName, &v3electionpb.ResignRequest{Leader: orZero(d, 0.7, &v3electionpb.LeaderKey{Key: d.key(), Rev: 2, Lease: unknownLease})}},
	}
	if api == wire.GRPC {
		choices = append(choices,
			request{pb.KV_RangeStream_FullMethodName, d.rangeRequest()},
			request{healthpb.Health_Check_FullMethodName, &healthpb.HealthCheckRequest{Service: oneOf(d, "", "unknown")}})
	}
	return oneOf(d, choices...)
}

// watchRequest leaves the ID and the start revision to the step.
func (d dice) watchRequest() *pb.WatchCreateRequest {
	key, end := d.span()
	if d.chance(0.03) {
		key, end = []byte("b"), []byte("a") // etcd refuses an empty range.
	}
	return &pb.WatchCreateRequest{
		Key: key, RangeEnd: end, PrevKv: d.chance(0.3), Fragment: d.chance(0.2), ProgressNotify: d.chance(0.2),
		Filters: orZero(d, 0.15, []pb.WatchCreateRequest_FilterType{oneOf(d, pb.WatchCreateRequest_NOPUT, pb.WatchCreateRequest_NODELETE)}),
	}
}
