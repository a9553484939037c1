package recipe

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Release is the [Machine] of an Unlock or Resign call. It deletes the key only if that still has a mod revision from
// before or during the call. So a copy of the deletion cannot hit the caller's next turn, however late it arrives.
type Release struct {
	key   string
	phase phase
	// target has the create revision of the key to delete, and the mod revision that the next write compares. A key with
	// another create revision belongs to a later turn.
	target Revisions
	// isOpen is true until an Unlock has seen the key. Its request names no revision, so it takes the key that it finds.
	isOpen bool
}

// Unlock returns the machine of a call that deletes the key which it finds. If the revisions with which the key was
// acquired are known, it tries those instead of reading the key first. Otherwise they are zero.
func Unlock(key string, acquired Revisions) *Release {
	r := Resign(key, acquired.Create, acquired)
	r.isOpen = true
	return r
}

// Resign is like [Unlock], for a call that deletes the key only if it has the given create revision.
func Resign(key string, createRevision int64, acquired Revisions) *Release {
	if acquired.Mod != 0 && acquired.Create == createRevision {
		return &Release{key: key, phase: writing, target: acquired}
	}
	return &Release{key: key, phase: reading, target: Revisions{Create: createRevision}}
}

// Next implements [Machine].
func (r *Release) Next() Step {
	switch r.phase {
	case reading:
		return Read{Request: readKey(r.key)}
	case writing:
		return Write{deleteIfUnchanged(r.key, r.target.Mod)}
	}
	return Done
}

// OnRead implements [Machine]. Without a key to delete, the write compares the mod revision zero and so changes nothing.
// It is sent all the same, so that a caller who may not write gets etcd's error.
func (r *Release) OnRead(response *pb.RangeResponse) {
	r.phase = writing
	r.aimAt(keyAt(response, 0))
}

// OnWrite implements [Machine]. The comparison fails after an earlier attempt has deleted the key, and after another
// call with the same lease has written it. A transaction that succeeds returns no key, and so ends the call.
func (r *Release) OnWrite(response *pb.TxnResponse) {
	if !r.aimAt(currentKey(response)) {
		r.phase = done
	}
}

// aimAt takes the current state of the key, which is nil if it does not exist, and reports whether it is to be deleted.
func (r *Release) aimAt(key *mvccpb.KeyValue) bool {
	if r.isOpen {
		r.target.Create, r.isOpen = key.GetCreateRevision(), false
	}
	if key == nil || key.GetCreateRevision() != r.target.Create {
		return false
	}
	r.target.Mod = key.GetModRevision()
	return true
}
