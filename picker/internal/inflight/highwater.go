package inflight

import (
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// undoneMarkLifetime is how long a [Mark] lasts once it has ended a watch. That gives the other watches the time to resume.
// Afterwards, a watch below the mark is taken for one that means to start at a future revision.
const undoneMarkLifetime = 5 * time.Minute

// Mark is a revision that the cluster has certainly had. The zero value stands for none.
type Mark struct {
	Revision int64
	At       time.Time // When a member first showed it.
	expires  time.Time // It is zero until the mark has ended a watch.
}

func (m *Mark) isValid(now time.Time) bool {
	return m != nil && (m.expires.IsZero() || now.Before(m.expires))
}

// HighWater remembers the highest revision in the watch responses of one policy. Unlike [Newest], it outlasts a restore, and so
// shows which revisions that has undone. The zero value is ready for use, and it is safe for concurrent use.
type HighWater struct{ mark atomic.Pointer[Mark] }

// Observe takes the header of a watch response, which may be nil.
func (h *HighWater) Observe(now time.Time, header *pb.ResponseHeader) {
	if header.GetMemberId() == 0 { // grpc-proxy makes up headers, also with future revisions.
		return
	}
	for known := h.mark.Load(); !known.isValid(now) || header.GetRevision() > known.Revision; known = h.mark.Load() {
		if h.mark.CompareAndSwap(known, &Mark{Revision: header.GetRevision(), At: now}) {
			return
		}
	}
}

// Mark returns the highest revision that is remembered.
func (h *HighWater) Mark(now time.Time) Mark {
	if known := h.mark.Load(); known.isValid(now) {
		return *known
	}
	return Mark{}
}

// NoteUndone takes in that the mark has ended a watch. The first such call starts its [undoneMarkLifetime].
func (h *HighWater) NoteUndone(now time.Time) {
	if known := h.mark.Load(); known != nil && known.expires.IsZero() {
		// The swap fails only if the cluster has passed the mark meanwhile, or another watch has started the lifetime.
		h.mark.CompareAndSwap(known, &Mark{Revision: known.Revision, At: known.At, expires: now.Add(undoneMarkLifetime)})
	}
}
