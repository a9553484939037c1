package recipe

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Acquisition is the [Machine] of a Lock or Campaign call. Without contention, it makes one write. Otherwise it waits
// for the deletion of the key just ahead of its own, and reads the queue again, until no key is ahead.
type Acquisition struct {
	name, key, value string
	lease            int64

	// setsValue is false for a Lock, which keeps the value of a key that exists.
	setsValue bool

	phase phase
	// seen has the revisions of the key as the call last saw it. The create revision is its place in the queue, and the
	// next write compares the mod revision.
	seen Revisions
	// ownWrite is the revision of the call's own last write. It is zero until the call has queued.
	ownWrite int64
	// ahead is the key to wait for while the phase is reading.
	ahead string
}

// Lock returns the machine of a call that queues for the named lock. The lease must not be zero.
func Lock(name string, lease int64) *Acquisition {
	return &Acquisition{name: name, key: fmt.Sprintf("%s/%x", name, lease), lease: lease}
}

// Campaign is like [Lock], for a call that gives its key a value.
func Campaign(name string, lease int64, value string) *Acquisition {
	a := Lock(name, lease)
	a.value, a.setsValue = value, true
	return a
}

// Key returns the caller's key.
func (a *Acquisition) Key() []byte { return []byte(a.key) }

// Revisions returns those of the caller's key, once the call is [Done].
func (a *Acquisition) Revisions() Revisions { return Revisions{Create: a.seen.Create, Mod: a.ownWrite} }

// HasQueued reports whether the call knows that it has written its key.
func (a *Acquisition) HasQueued() bool { return a.ownWrite != 0 }

// Next implements [Machine].
func (a *Acquisition) Next() Step {
	switch a.phase {
	case writing:
		return Write{ifUnchanged(a.key, a.seen.Mod, a.put(), rangeOp(a.readQueue()))}
	case reading:
		return Read{Request: a.readQueue(), After: []byte(a.ahead)}
	case placeLost:
		return PlaceLost
	}
	return Done
}

// put sets the value of a Campaign only in its first write. A later one must not undo what another call has proclaimed.
func (a *Acquisition) put() *pb.RequestOp {
	exists := a.seen.Mod != 0
	put := &pb.PutRequest{Key: a.Key(), Lease: a.lease, IgnoreValue: exists && (a.HasQueued() || !a.setsValue)}
	if !put.IgnoreValue {
		put.Value = []byte(a.value)
	}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
}

// readQueue asks for the caller's key and the one just ahead of it, in that order. Before the key exists, its create
// revision is zero, which means no limit. That is right, because the key will be the newest.
func (a *Acquisition) readQueue() *pb.RangeRequest {
	return &pb.RangeRequest{
		Key: []byte(a.name + "/"), RangeEnd: []byte(a.name + "0"), // "0" is the byte after "/".
		SortTarget: pb.RangeRequest_CREATE, SortOrder: pb.RangeRequest_DESCEND, MaxCreateRevision: a.seen.Create,
		Limit: 2, KeysOnly: true,
	}
}

// OnWrite implements [Machine]. A key that is not as expected was written by an earlier attempt, or by another call
// with the same lease. A call that has not queued yet takes that key over, and with it its place in the queue.
func (a *Acquisition) OnWrite(r *pb.TxnResponse) {
	if r.GetSucceeded() {
		queue := lastRange(r)
		a.seen.Create, a.ownWrite = keyAt(queue, 0).GetCreateRevision(), r.GetHeader().GetRevision()
		a.OnRead(queue)
		return
	}
	key := currentKey(r)
	if a.HasQueued() && !a.hasPlace(key) {
		a.phase = placeLost
		return
	}
	a.seen = revisionsOf(key)
}

// OnRead implements [Machine], and takes the result of [Acquisition.readQueue]. The call gets the lock if its key has kept its
// create revision, no key is ahead, and the last write of the key is the call's own. If only the last condition fails, it writes
// the key again. The package comment gives the reasons.
func (a *Acquisition) OnRead(queue *pb.RangeResponse) {
	own, ahead := keyAt(queue, 0), keyAt(queue, 1)
	switch {
	case !a.hasPlace(own):
		a.phase = placeLost
	case ahead != nil:
		a.phase = reading
		a.ahead = string(ahead.GetKey())
	case !a.wroteLast(own):
		a.phase, a.seen.Mod = writing, own.GetModRevision()
	default:
		a.phase = done
	}
}

// hasPlace is the first rule of the package comment. The key may be nil.
func (a *Acquisition) hasPlace(key *mvccpb.KeyValue) bool {
	return key != nil && key.GetCreateRevision() == a.seen.Create
}

// wroteLast is the second rule of the package comment.
func (a *Acquisition) wroteLast(key *mvccpb.KeyValue) bool { return key.GetModRevision() == a.ownWrite }

// Withdrawal returns the write that leaves the queue if the call is abandoned now, or nil if there is nothing to delete. It
// deletes the key only if the call's own write is still the last. That write has found a key ahead, so no call with this
// lease held the lock then, and none can get it later without writing the key again.
func (a *Acquisition) Withdrawal() *pb.TxnRequest {
	if !a.HasQueued() || a.phase == done {
		return nil
	}
	return deleteIfUnchanged(a.key, a.ownWrite)
}

// WithdrawalAfterRelease is for a call that is [Done] too late for its caller, who has meanwhile released the key in another
// turn. If the call has created the key again, nobody holds it and it blocks the queue. The result then deletes the key, and is
// otherwise nil: a key that the call has only taken over may be that of a holder.
//
// A later call of this package cannot lose the key that way, because it writes the key before it succeeds. A call that a member
// runs takes the key without a write. So without a release, the key has to stay for a retry that may have gone to a member.
func (a *Acquisition) WithdrawalAfterRelease() *pb.TxnRequest {
	if a.phase != done || a.seen.Create != a.ownWrite {
		return nil
	}
	return deleteIfUnchanged(a.key, a.ownWrite)
}
