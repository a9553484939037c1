// Package rpc is for the picker, and says what a request to etcd is and what its errors mean. It has no state.
package rpc

import (
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Kind decides where a call goes and when the policy may end it.
type Kind uint8

// The kinds of requests. Kinds is their number.
const (
	Other     Kind = iota // unknown to us or without a rule of its own, so it is not repeated
	Read                  // may be repeated on another member
	Login                 // may be repeated, but passes through raft and costs its member a bcrypt
	Write                 // goes to the leader, and we send it again only if it is certainly in no raft log
	Blocking              // a write that may then wait for long: a physical compaction
	Handover              // MoveLeader, which only the leader accepts
	Job                   // long work that cannot move, such as Defragment, or a Lock that is left to a proxy
	Download              // a stream that cannot be resumed, such as Snapshot
	Keepalive             // a stream that can be reopened, and whose requests go to the leader
	Watch                 // a stream that can be reopened
	Check                 // our own read, which shows that a member can take a write
	Query                 // of QueryMethod; the policy answers it
	Kinds
)

// Request is what routing and ejection need to know about an RPC.
type Request struct {
	Kind           Kind
	Serializable   bool          // a read that a member answers without the others
	AtNewest       bool          // it must not be older than an earlier response
	Ranged         bool          // a read that can return many keys
	OfMember       bool          // it concerns the member that gets it, such as Status
	MayLag         bool          // a list of leases or members, which a follower gives without catching up first
	OfKeys         bool          // a read of keys, as opposed to one of members or leases
	OfLease        bool          // a read of one lease, which the leader answers from its memory
	Moves          bool          // a stream that follows the policy's advice by itself
	HarmlessIfLate bool          // a write that does no harm if it is applied twice, or after its caller's later writes
	Size           int           // how many bytes of values a write carries
	Revokes        int64         // the ID of the lease that it revokes, or zero
	Timeout        time.Duration // of a unary call, when it began; zero without a deadline
}

// Classify describes an RPC that has a single request by its method and that message.
func Classify(method string, message any) Request {
	switch m := message.(type) {
	case *pb.RangeRequest:
		r := Request{Kind: Read, OfKeys: true, Serializable: m.GetSerializable(), Ranged: isRanged(m)}
		if method == pb.KV_RangeStream_FullMethodName {
			r.Kind = Download
		}
		return r
	case *pb.PutRequest:
		return Request{Kind: Write, Size: len(m.GetValue())}
	case *pb.TxnRequest:
		return classifyTxn(m)
	case *pb.LeaseGrantRequest:
		return Request{Kind: Write, HarmlessIfLate: m.GetID() == 0} // A copy leaves an empty lease, which expires.
	case *pb.LeaseRevokeRequest:
		return Request{Kind: Write, Revokes: m.GetID()}
	case *pb.CompactionRequest:
		if m.GetPhysical() {
			return Request{Kind: Blocking}
		}
	case *pb.AlarmRequest:
		if m.GetAction() == pb.AlarmRequest_GET {
			return Request{Kind: Read}
		}
	}
	return OfMethod(method)
}

// OfMethod describes an RPC by its method alone.
func OfMethod(method string) Request {
	k := kinds[method]
	return Request{
		Kind:           k,
		HarmlessIfLate: slices.Contains(authQueries, method),
		OfMember:       k == Job || method == pb.Maintenance_Status_FullMethodName || method == pb.Maintenance_Snapshot_FullMethodName,
		OfLease:        method == pb.Lease_LeaseTimeToLive_FullMethodName,
		MayLag:         method == pb.Lease_LeaseLeases_FullMethodName || method == pb.Cluster_MemberList_FullMethodName,
	}
}

// Monotonic keeps time from going back for a client that was written for one member. That concerns the reads which a
// member may answer by itself.
func (r Request) Monotonic(method string) Request {
	r.AtNewest = r.Serializable || method == pb.Lease_LeaseLeases_FullMethodName
	return r
}

// classifyTxn follows etcd: a Txn is a read if all its operations are ranges, and serializable if
// all of those are. A nested Txn passes through raft even if it only reads.
func classifyTxn(txn *pb.TxnRequest) Request {
	r := Request{Kind: Read, OfKeys: true, Serializable: true}
	for _, branch := range [][]*pb.RequestOp{txn.GetSuccess(), txn.GetFailure()} {
		for _, op := range branch {
			get := op.GetRequestRange()
			if get == nil {
				return Request{Kind: Write, Size: txnSize(txn)}
			}
			r.Serializable = r.Serializable && get.GetSerializable()
			r.Ranged = r.Ranged || isRanged(get)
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

// QuorumRead returns the cheapest read that a member answers only with a quorum.
func QuorumRead() *pb.RangeRequest {
	return &pb.RangeRequest{Key: []byte("quorumwise"), CountOnly: true}
}

func isRanged(r *pb.RangeRequest) bool { return len(r.GetRangeEnd()) > 0 }

// IsStreamedList reports whether the request is a RangeStream. That is placed like a Range, but cannot move after its first
// chunk.
func (r Request) IsStreamedList() bool { return r.Kind == Download && r.OfKeys }

// IsPointRead reports whether most of the request's latency is the wait for the read index.
func (r Request) IsPointRead() bool { return r.Kind == Read && !r.Serializable && !r.Ranged }

// ShowsQuorum reports whether the answer to a read comes just after its member has had a quorum. A member answers
// MemberList and LeaseLeases without one, and a range can take long after that.
func (r Request) ShowsQuorum() bool { return r.OfKeys && r.IsPointRead() }

// NeedsNoQuorum reports whether a member that is cut off may answer a read, with stale data.
func (r Request) NeedsNoQuorum() bool { return r.Kind == Read && (r.Serializable || !r.OfKeys) }

// Mutates reports whether the request changes state, so that we must not repeat it once a member may have taken it.
func (r Request) Mutates() bool { return r.Kind == Write || r.Kind == Blocking }

// Repeatable reports whether another member can get the request although one has had it.
func (r Request) Repeatable() bool { return r.Kind == Read || r.Kind == Login }

// Reopenable reports whether the request is a stream that can be opened again on another member, and continue there.
func (r Request) Reopenable() bool { return r.Kind == Watch || r.Kind == Keepalive }
