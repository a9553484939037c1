package resume

import (
	"cmp"
	"maps"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// maxKeyGap is the most revisions that a watch may skip on the strength of a [KeyRead]. A larger gap suggests a cluster that
// was restored with --bump-revision, which is meant to make watches fail.
const maxKeyGap = 100_000

// Position is a point in the history of a cluster: its ID, a raft term and a revision. The zero value precedes all others.
type Position struct {
	cluster, term uint64
	revision      int64
}

// isForeign reports whether a header comes from another cluster.
func (p *Position) isForeign(h *pb.ResponseHeader) bool {
	return p.cluster != 0 && h.GetClusterId() != 0 && h.GetClusterId() != p.cluster
}

// LeadsTo reports whether a header can come from this point of the history or a later one. If the header of a linearizable
// read cannot, the cluster has been restored or replaced.
//
// keptRunning says that the cluster has certainly not been restored since the session last heard from it. A lower term is
// then accepted, because a member that has caught up by snapshot reports its old term until the next write.
func (p *Position) LeadsTo(h *pb.ResponseHeader, keptRunning bool) bool {
	termFits := keptRunning || h.GetRaftTerm() >= p.term
	return !p.isForeign(h) && termFits && h.GetRevision() >= p.revision
}

// IsAheadOf reports whether a header comes from the same cluster, and has a lower revision.
func (p *Position) IsAheadOf(h *pb.ResponseHeader) bool {
	return !p.isForeign(h) && h.GetRevision() < p.revision
}

// header returns a header for a response that the session creates itself.
func (p *Position) header(revision int64) *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: p.cluster, RaftTerm: p.term, Revision: revision}
}

// advance moves the position forward to that of a header.
func (p *Position) advance(h *pb.ResponseHeader) {
	if h.GetClusterId() != 0 { // grpc-proxy creates some headers itself, without a cluster ID.
		*p = Position{cluster: h.GetClusterId(), term: max(p.term, h.GetRaftTerm()), revision: max(p.revision, h.GetRevision())}
	}
}

// Origin returns the newest position that the session had seen when the stream was opened. The caller may pass the member's
// responses on only if the origin [Position.LeadsTo] them.
func (st *Stream) Origin() Position { return st.origin }

// oldest returns the live watch that would resume from the lowest revision, or nil.
func (s *Session) oldest() *watch {
	var oldest *watch
	for _, w := range s.watches {
		if !w.ended && (oldest == nil || w.next < oldest.next) {
			oldest = w
		}
	}
	return oldest
}

// Replay returns how many revisions a member would have to scan to resume the watches.
func (s *Session) Replay() int64 {
	if w := s.oldest(); w != nil {
		return max(0, s.history.revision-w.start())
	}
	return 0
}

// HistoryCheck returns a cheap linearizable read that needs no permission beyond those of a watch.
func (s *Session) HistoryCheck() *pb.RangeRequest {
	w := cmp.Or(s.oldest(), &watch{})
	return &pb.RangeRequest{Key: w.key(), CountOnly: true}
}

// CompactionCheck returns a read at the oldest revision from which the client would resume a watch by itself, which is that
// of the watch's last event or of its start. The read fails if that revision is compacted.
func (s *Session) CompactionCheck() *pb.RangeRequest {
	check := &pb.RangeRequest{Key: (&watch{}).key(), Revision: s.history.revision, CountOnly: true, Serializable: true}
	for _, w := range s.live() {
		if known := w.clientsRevision(); known <= check.Revision {
			check.Key, check.Revision = w.key(), known
		}
	}
	return check
}

// ProgressCheck is like [Session.CompactionCheck], for a client that has had the notifications of [Session.ReportProgress].
func (s *Session) ProgressCheck() *pb.RangeRequest {
	check := s.HistoryCheck()
	check.Revision, check.Serializable = s.history.revision-s.Replay(), true
	return check
}

// KeyRead is a read of one key whose watches the member has reported as compacted. If the key has not changed since their
// resume revision, they have missed nothing, and can continue from the revision of the read.
type KeyRead struct {
	Request *pb.RangeRequest
	subs    []*subscription
}

// planKeyRead queues a [KeyRead] for a compacted subscription. It does nothing for a watch of a range, because a read cannot
// show that a key in the range was created and deleted again. [watch.advanceIfUnchanged] decides whether the result lets
// the watch continue.
func (st *Stream) planKeyRead(sub *subscription) {
	if len(sub.watch.request.GetRangeEnd()) > 0 {
		return
	}
	if st.keyReads == nil {
		st.keyReads = map[string][]*subscription{}
	}
	key := string(sub.watch.key())
	st.keyReads[key], sub.reading = append(st.keyReads[key], sub), true
}

// HasKeyReads reports whether [Stream.TakeKeyReads] would return any.
func (st *Stream) HasKeyReads() bool { return len(st.keyReads) > 0 }

// TakeKeyReads returns the reads to make at the stream's member. The caller must call [Stream.OnKeyRead] for each.
func (st *Stream) TakeKeyReads() (reads []KeyRead) {
	for _, key := range slices.Sorted(maps.Keys(st.keyReads)) {
		reads = append(reads, KeyRead{Request: &pb.RangeRequest{Key: []byte(key), KeysOnly: true, Serializable: true}, subs: st.keyReads[key]})
	}
	st.keyReads = nil
	return reads
}

// OnKeyRead takes the response to a key read, which is nil after an error. [Position.LeadsTo] explains keptRunning.
func (st *Stream) OnKeyRead(read KeyRead, r *pb.RangeResponse, keptRunning bool) {
	for _, sub := range read.subs {
		sub.reading = false
		if len(r.GetKvs()) == 1 && st.origin.LeadsTo(r.GetHeader(), keptRunning) {
			sub.watch.advanceIfUnchanged(r.GetKvs()[0].GetModRevision(), r.GetHeader().GetRevision(), keptRunning)
		}
		st.session.reconcile(sub.watch)
	}
}

// advanceIfUnchanged takes a key's mod revision and the revision at which that was read. It advances the watch to the latter
// if the key has not changed since the watch's resume revision.
//
// After a restore, a key can have an older value and so look unchanged too. So unless the cluster has kept running, the mod
// revision must be exactly that of the watch's last event. A watch never skips more than maxKeyGap revisions.
func (w *watch) advanceIfUnchanged(modified, revision int64, keptRunning bool) {
	restored := modified < w.lastEvent || revision-max(w.next, w.rewoundFrom) > maxKeyGap
	unchanged := modified == w.lastEvent || (keptRunning && modified < w.next)
	if unchanged && !restored {
		w.completeThrough(revision)
	}
}

// key returns the first key of the watch. An empty key means the smallest one in a watch, but is an error in a read.
func (w *watch) key() []byte {
	if key := w.request.GetKey(); len(key) > 0 {
		return key
	}
	return []byte{0}
}
