package route

import (
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// kind decides where a call goes and when the policy may end it.
type kind uint8

const (
	other     kind = iota // unknown to us, so it is not repeated
	read                  // may be repeated on another member
	login                 // may be repeated, but passes through raft and costs its member a bcrypt
	write                 // goes to the leader and is never sent twice
	blocking              // a write that may then wait for long: a physical compaction
	lock                  // Lock or Campaign, which wait for as long as it takes; see lock.go
	handover              // MoveLeader, which only the leader accepts
	job                   // long work that needs no quorum, such as Defragment
	download              // a stream that cannot be resumed, such as Snapshot
	keepalive             // a stream that can be reopened, and whose requests go to the leader
	watch                 // a stream that can be reopened
	barrier               // our own read, which shows that a member can take a write
	query                 // of [Snapshot]; the policy answers it
	kinds
)

// request is what routing and ejection need to know about an RPC.
type request struct {
	kind         kind
	serializable bool          // a read that a member answers without the others
	atNewest     bool          // it must not be older than an earlier response, see newest.go
	ranged       bool          // a read that can return many keys
	ofMember     bool          // it concerns the member that gets it, such as Status
	size         int           // how many bytes of values a write carries
	timeout      time.Duration // of a write, when it began; zero without a deadline
	key          lockKey
}

const etcdPrefix = "/etcdserverpb."

func kindOf(method string) kind {
	name := strings.TrimPrefix(method, etcdPrefix)
	switch name {
	case "KV/Range", "Lease/LeaseTimeToLive", "Lease/LeaseLeases", "Cluster/MemberList", "Maintenance/Status",
		"/v3electionpb.Election/Leader":
		return read
	case "Auth/Authenticate":
		return login
	case "/v3lockpb.Lock/Unlock", "/v3electionpb.Election/Proclaim", "/v3electionpb.Election/Resign":
		return write
	case "/v3lockpb.Lock/Lock", "/v3electionpb.Election/Campaign":
		return lock
	case "Maintenance/MoveLeader":
		return handover
	case "Maintenance/Defragment", "Maintenance/Hash", "Maintenance/HashKV":
		return job
	case "KV/RangeStream", "Maintenance/Snapshot":
		return download
	case "Lease/LeaseKeepAlive":
		return keepalive
	case "Watch/Watch":
		return watch
	}
	switch service, _, _ := strings.Cut(name, "/"); service {
	case "KV", "Lease", "Cluster", "Auth":
		return write
	}
	return other
}

// classify describes a unary RPC by its method and message.
func classify(method string, message any) request {
	switch m := message.(type) {
	case *pb.RangeRequest:
		return request{kind: read, serializable: m.GetSerializable(), ranged: isRanged(m)}
	case *pb.PutRequest:
		return request{kind: write, size: len(m.GetValue())}
	case *pb.TxnRequest:
		return classifyTxn(m)
	case *pb.CompactionRequest:
		if m.GetPhysical() {
			return request{kind: blocking}
		}
	case *pb.AlarmRequest:
		if m.GetAction() == pb.AlarmRequest_GET {
			return request{kind: read}
		}
	case lockRequest:
		if kindOf(method) == lock {
			return request{kind: lock, key: lockKey{name: string(m.GetName()), lease: m.GetLease()}}
		}
	}
	return requestOf(method)
}

// requestOf describes an RPC by its method alone.
func requestOf(method string) request {
	k := kindOf(method)
	return request{kind: k, ofMember: k == job || method == pb.Maintenance_Status_FullMethodName || method == pb.Maintenance_Snapshot_FullMethodName}
}

// forProxy keeps time from going back for a client that was written for one member. That concerns the reads which a
// member may answer by itself.
func (r request) forProxy(method string) request {
	r.atNewest = r.serializable || method == pb.Lease_LeaseLeases_FullMethodName || method == pb.KV_RangeStream_FullMethodName
	return r
}

// classifyTxn follows etcd: a Txn is a read if all its operations are ranges, and serializable if
// all of those are. A nested Txn passes through raft even if it only reads.
func classifyTxn(txn *pb.TxnRequest) request {
	r := request{kind: read, serializable: true}
	for _, branch := range [][]*pb.RequestOp{txn.GetSuccess(), txn.GetFailure()} {
		for _, op := range branch {
			get := op.GetRequestRange()
			if get == nil {
				return request{kind: write, size: txnSize(txn)}
			}
			r.serializable = r.serializable && get.GetSerializable()
			r.ranged = r.ranged || isRanged(get)
		}
	}
	return r
}

func txnSize(txn *pb.TxnRequest) int {
	size := 0
	for _, branch := range [][]*pb.RequestOp{txn.GetSuccess(), txn.GetFailure()} {
		for _, op := range branch {
			size += len(op.GetRequestPut().GetValue()) + txnSize(op.GetRequestTxn())
		}
	}
	return size
}

func isRanged(r *pb.RangeRequest) bool { return len(r.GetRangeEnd()) > 0 }

// isPointRead reports whether most of the request's latency is the wait for the read index.
func (r request) isPointRead() bool { return r.kind == read && !r.serializable && !r.ranged }

func (r request) mutates() bool { return r.kind == write || r.kind == blocking || r.kind == lock }

func (r request) repeatable() bool { return r.kind == read || r.kind == login }

// reopened reports whether the stream can continue on another member.
func (r request) reopened() bool { return r.kind == watch || r.kind == keepalive }
