package recipe

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Release is the [Machine] of an Unlock or Resign call. It reads the key, and deletes it only if it is unchanged. So a
// copy of that deletion cannot hit the caller's next turn, however late it arrives.
type Release struct {
	key   string
	phase phase
	// created is the create revision of the key to delete. A key with another one belongs to a later turn.
	created int64
	// deletesAny is set for an Unlock, whose request names no revision. It takes that of the key which it reads.
	deletesAny bool
	// modified is the mod revision of the key as the call last saw it.
	modified int64
}

// Unlock returns the machine of a call that deletes the key which it finds.
func Unlock(key string) *Release { return &Release{key: key, phase: reading, deletesAny: true} }

// Resign returns the machine of a call that deletes the key only if it has the given create revision.
func Resign(key string, createRevision int64) *Release {
	return &Release{key: key, phase: reading, created: createRevision}
}

// Next implements [Machine].
func (r *Release) Next() Step {
	switch r.phase {
	case reading:
		return Read{Request: readKey(r.key)}
	case writing:
		return Write{deleteIfUnchanged(r.key, r.modified)}
	}
	return Done
}

// OnRead implements [Machine]. Without a key to delete, the write compares the mod revision zero and so changes nothing.
// It is sent all the same, so that a caller who may not write gets etcd's error.
func (r *Release) OnRead(response *pb.RangeResponse) {
	key := keyAt(response, 0)
	if r.deletesAny {
		r.created = key.GetCreateRevision()
	}
	if r.phase = writing; r.isTarget(key) {
		r.modified = key.GetModRevision()
	}
}

// OnWrite implements [Machine]. The comparison fails after an earlier attempt has deleted the key, and after another
// call with the same lease has written it.
func (r *Release) OnWrite(response *pb.TxnResponse) {
	if key := currentKey(response); !response.GetSucceeded() && r.isTarget(key) {
		r.modified = key.GetModRevision()
		return
	}
	r.phase = done
}

// isTarget takes the current state of the key, which is nil if it does not exist.
func (r *Release) isTarget(key *mvccpb.KeyValue) bool {
	return key != nil && key.GetCreateRevision() == r.created
}
