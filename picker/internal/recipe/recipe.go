// Package recipe is for the picker's locks, and holds the state machines that take and release etcd's locks. They have
// no goroutine, lock, clock or I/O: package lock sends their requests.
//
// A lock is a queue of keys. Each contender writes the key NAME/LEASE, and the key with the oldest create revision
// holds the lock. That is also how etcd's Lock and Campaign RPCs and its concurrency package work, so all of them can
// share one lock.
//
// All calls with one lease use the same key, and the writes of an earlier call can arrive at any later time. With
// etcd's recipe, such a write can delete the key of the current holder. Three rules prevent that here:
//
//  1. A call succeeds only if the key still has the create revision with which the call has queued. A key of the same
//     name may have been created again, behind a rival.
//  2. A call succeeds only if the last write of the key is its own. Otherwise it writes the key again first, so that
//     the deletion by any earlier call finds a changed key.
//  3. Every write compares the key's mod revision, so a copy that arrives late or twice changes nothing. Only a
//     creation can pass again, once the key is gone. An abandoned call deletes its key only if its own last write found a
//     key ahead. If that write found the key oldest, another call with the same lease may already hold the lock under it.
//     [Acquisition.WithdrawalAfterRelease] is the one exception.
//
// TestEveryInterleavingHasOneHolder checks these rules against a model of etcd. A key that is deleted and created again has
// its own test, TestWaiterWhoseKeyIsDeletedLosesItsPlace.
package recipe

import (
	"bytes"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Machine is the state of one call. Only a response changes it, so a request that has failed is simply sent again.
type Machine interface {
	// Next returns what the call has to do now.
	Next() Step
	// OnWrite takes the response to a [Write].
	OnWrite(*pb.TxnResponse)
	// OnRead takes the response to a [Read].
	OnRead(*pb.RangeResponse)
}

// Step is a [Write], a [Read] or a [Result].
type Step interface{ isStep() }

// Write asks for a transaction that is safe to repeat.
type Write struct{ Request *pb.TxnRequest }

// Read asks for a linearizable read.
type Read struct {
	Request *pb.RangeRequest
	// After, unless it is nil, is the key whose deletion to wait for first. Reading earlier costs a request, but does no harm.
	After []byte
}

// StillWaits reports whether an early response to a read with After would only lead to the same read again: the caller's key
// has kept its place, behind the same key.
func (r Read) StillWaits(queue *pb.RangeResponse) bool {
	own, ahead := keyAt(queue, 0), keyAt(queue, 1)
	return own.GetCreateRevision() == r.Request.GetMaxCreateRevision() && bytes.Equal(ahead.GetKey(), r.After)
}

// Result ends a call.
type Result int

const (
	// Done means that the caller holds the lock, or has released it.
	Done Result = iota
	// PlaceLost means that the caller's key was deleted while it waited, usually because its lease has ended.
	PlaceLost
)

func (Write) isStep()  {}
func (Read) isStep()   {}
func (Result) isStep() {}

// Revisions are those of a key. They are zero if it does not exist.
type Revisions struct{ Create, Mod int64 }

// revisionsOf takes nil for a key that does not exist.
func revisionsOf(key *mvccpb.KeyValue) Revisions {
	return Revisions{Create: key.GetCreateRevision(), Mod: key.GetModRevision()}
}

// phase says which step a machine is at.
type phase int

const (
	writing phase = iota
	reading
	done
	placeLost
)

// ifUnchanged returns a transaction that applies the operations only if the key has the given mod revision, which is
// zero for a key that does not exist. Otherwise it reads the key, see [currentKey].
//
// A deleted key leaves no revision to compare. So a late copy of the write that created a key can succeed again after
// the Unlock, and leave that key behind.
func ifUnchanged(key string, modRevision int64, operations ...*pb.RequestOp) *pb.TxnRequest {
	return &pb.TxnRequest{
		Compare: []*pb.Compare{{
			Key: []byte(key), Target: pb.Compare_MOD, Result: pb.Compare_EQUAL,
			TargetUnion: &pb.Compare_ModRevision{ModRevision: modRevision},
		}},
		Success: operations,
		Failure: []*pb.RequestOp{rangeOp(readKey(key))},
	}
}

// CreatesKey reports whether a write of a [Machine] is the one kind whose late copy can still succeed, see [ifUnchanged].
func CreatesKey(write *pb.TxnRequest) bool {
	isPut := func(op *pb.RequestOp) bool { return op.GetRequestPut() != nil }
	return slices.ContainsFunc(write.GetSuccess(), isPut) && write.GetCompare()[0].GetModRevision() == 0
}

// currentKey returns the key as a failed comparison has found it, or nil if it does not exist.
func currentKey(r *pb.TxnResponse) *mvccpb.KeyValue { return keyAt(lastRange(r), 0) }

func deleteIfUnchanged(key string, modRevision int64) *pb.TxnRequest {
	deletion := &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte(key)}}
	return ifUnchanged(key, modRevision, &pb.RequestOp{Request: deletion})
}

func readKey(key string) *pb.RangeRequest { return &pb.RangeRequest{Key: []byte(key), KeysOnly: true} }

func rangeOp(r *pb.RangeRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
}

// lastRange returns the result of the last operation of a transaction, or nil if that was no read.
func lastRange(r *pb.TxnResponse) *pb.RangeResponse {
	if results := r.GetResponses(); len(results) > 0 {
		return results[len(results)-1].GetResponseRange()
	}
	return nil
}

// keyAt returns nil if the response has no key at that index.
func keyAt(r *pb.RangeResponse, index int) *mvccpb.KeyValue {
	if keys := r.GetKvs(); index < len(keys) {
		return keys[index]
	}
	return nil
}
