package rpc

import pb "go.etcd.io/etcd/api/v3/etcdserverpb"

// These methods are described in the etcd server, which clients must not import.
const (
	LockMethod     = "/v3lockpb.Lock/Lock"
	UnlockMethod   = "/v3lockpb.Lock/Unlock"
	CampaignMethod = "/v3electionpb.Election/Campaign"
	ResignMethod   = "/v3electionpb.Election/Resign"
	ObserveMethod  = "/v3electionpb.Election/Observe"
	proclaimMethod = "/v3electionpb.Election/Proclaim"
	leaderMethod   = "/v3electionpb.Election/Leader"
)

// QueryMethod is the method of the calls by which we ask the policy of a channel. They reach no member.
const QueryMethod = "/quorumwise/Snapshot"

// kinds is the one table of which RPC is of which kind. [Classify] refines the result from the request, as for a read-only Txn.
// A method that is missing counts as [Other], and TestEveryMethodOfEtcdHasAKind fails when etcd adds one.
//
// The kind decides only what we do. clientv3 has its own retries above our interceptors: it repeats every method that it
// considers safe when that fails as unavailable. Those include LeaseGrant and LeaseRevoke, which are writes to us.
var kinds = map[string]Kind{
	pb.KV_Range_FullMethodName:       Read,
	pb.KV_RangeStream_FullMethodName: Download,
	pb.KV_Put_FullMethodName:         Write,
	pb.KV_DeleteRange_FullMethodName: Write,
	pb.KV_Txn_FullMethodName:         Write,
	pb.KV_Compact_FullMethodName:     Write,

	pb.Watch_Watch_FullMethodName: Watch,

	pb.Lease_LeaseGrant_FullMethodName:      Write,
	pb.Lease_LeaseRevoke_FullMethodName:     Write,
	pb.Lease_LeaseKeepAlive_FullMethodName:  Keepalive,
	pb.Lease_LeaseTimeToLive_FullMethodName: Read,
	pb.Lease_LeaseLeases_FullMethodName:     Read,

	pb.Cluster_MemberAdd_FullMethodName:     Write,
	pb.Cluster_MemberRemove_FullMethodName:  Write,
	pb.Cluster_MemberUpdate_FullMethodName:  Write,
	pb.Cluster_MemberPromote_FullMethodName: Write,
	pb.Cluster_MemberList_FullMethodName:    Read,

	pb.Maintenance_Alarm_FullMethodName:      Other,
	pb.Maintenance_Downgrade_FullMethodName:  Other,
	pb.Maintenance_Status_FullMethodName:     Read,
	pb.Maintenance_Defragment_FullMethodName: Job,
	pb.Maintenance_Hash_FullMethodName:       Job,
	pb.Maintenance_HashKV_FullMethodName:     Job,
	pb.Maintenance_Snapshot_FullMethodName:   Download,
	pb.Maintenance_MoveLeader_FullMethodName: Handover,

	// Even the queries of this service pass through raft.
	pb.Auth_Authenticate_FullMethodName:         Login,
	pb.Auth_AuthEnable_FullMethodName:           Write,
	pb.Auth_AuthDisable_FullMethodName:          Write,
	pb.Auth_AuthStatus_FullMethodName:           Write,
	pb.Auth_UserAdd_FullMethodName:              Write,
	pb.Auth_UserGet_FullMethodName:              Write,
	pb.Auth_UserList_FullMethodName:             Write,
	pb.Auth_UserDelete_FullMethodName:           Write,
	pb.Auth_UserChangePassword_FullMethodName:   Write,
	pb.Auth_UserGrantRole_FullMethodName:        Write,
	pb.Auth_UserRevokeRole_FullMethodName:       Write,
	pb.Auth_RoleAdd_FullMethodName:              Write,
	pb.Auth_RoleGet_FullMethodName:              Write,
	pb.Auth_RoleList_FullMethodName:             Write,
	pb.Auth_RoleDelete_FullMethodName:           Write,
	pb.Auth_RoleGrantPermission_FullMethodName:  Write,
	pb.Auth_RoleRevokePermission_FullMethodName: Write,

	LockMethod:     Job,
	UnlockMethod:   Write,
	CampaignMethod: Job,
	ResignMethod:   Write,
	proclaimMethod: Write,
	leaderMethod:   Read,
	ObserveMethod:  Other, // Package election moves it.
}

// authQueries pass through raft like writes, but change nothing.
var authQueries = []string{
	pb.Auth_AuthStatus_FullMethodName, pb.Auth_UserGet_FullMethodName, pb.Auth_UserList_FullMethodName,
	pb.Auth_RoleGet_FullMethodName, pb.Auth_RoleList_FullMethodName,
}
