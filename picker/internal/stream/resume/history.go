package resume

import (
	"cmp"
	"maps"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// maxKeyGap is the most revisions that reading a key may skip. A larger gap suggests a cluster that
// was restored with --bump-revision, whose watches are meant to fail.
const maxKeyGap = 100_000

// Position is a point in the history of a cluster. The zero value precedes all others.
type Position struct {
	cluster, term uint64
	revision      int64
}

func (p *Position) isForeign(h *pb.ResponseHeader) bool {
	return p.cluster != 0 && h.GetClusterId() != 0 && h.GetClusterId() != p.cluster
}

// LeadsTo reports whether a header can stem from this point of the history or a later one. If that
// of a linearizable read cannot, the cluster was restored or replaced. keptRunning says that it has
// certainly not been restored since the session last heard from it. A lower term is then that of a member
// which has caught up by snapshot.
func (p *Position) LeadsTo(h *pb.ResponseHeader, keptRunning bool) bool {
	termFits := keptRunning || h.GetRaftTerm() >= p.term
	return !p.isForeign(h) && termFits && h.GetRevision() >= p.revision
}

// header is for the responses that the session makes itself.
func (p *Position) header(revision int64) *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: p.cluster, RaftTerm: p.term, Revision: revision}
}

func (p *Position) advance(h *pb.ResponseHeader) {
	if h.GetClusterId() != 0 { // grpc-proxy makes up headers without one.
		*p = Position{cluster: h.GetClusterId(), term: max(p.term, h.GetRaftTerm()), revision: max(p.revision, h.GetRevision())}
	}
}

// Origin returns what the session had seen when the stream was opened. The caller must pass on the
// member's responses only if it continues that history.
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

// CompactionCheck returns a read that fails if the client could not resume some watch by itself, from its last event.
func (s *Session) CompactionCheck() *pb.RangeRequest {
	check := &pb.RangeRequest{Key: (&watch{}).key(), Revision: s.history.revision, CountOnly: true, Serializable: true}
	for _, w := range s.live() {
		if known := max(w.began, w.lastEvent); known <= check.Revision {
			check.Key, check.Revision = w.key(), known
		}
	}
	return check
}

// KeyRead is a read that may show that a compaction has taken nothing from the watches of a key.
type KeyRead struct {
	Request *pb.RangeRequest
	subs    []*subscription
}

// planKeyRead does nothing for a range: a key that was created and deleted again leaves no trace.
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

// TakeKeyReads returns the reads to make at the stream's member. Each must be answered with [Stream.OnKeyRead].
func (st *Stream) TakeKeyReads() (reads []KeyRead) {
	for _, key := range slices.Sorted(maps.Keys(st.keyReads)) {
		reads = append(reads, KeyRead{Request: &pb.RangeRequest{Key: []byte(key), KeysOnly: true, Serializable: true}, subs: st.keyReads[key]})
	}
	st.keyReads = nil
	return reads
}

// OnKeyRead takes the response, which is nil after an error. [Position.LeadsTo] explains keptRunning.
func (st *Stream) OnKeyRead(read KeyRead, r *pb.RangeResponse, keptRunning bool) {
	for _, sub := range read.subs {
		sub.reading = false
		if len(r.GetKvs()) == 1 && st.origin.LeadsTo(r.GetHeader(), keptRunning) {
			sub.watch.advanceIfUnchanged(r.GetKvs()[0].GetModRevision(), r.GetHeader().GetRevision(), keptRunning)
		}
		st.session.reconcile(sub.watch)
	}
}

// advanceIfUnchanged advances a watch whose key was last changed before its resume revision. A restore
// can bring back an older value that meets this too. So the change must be the watch's own last
// event, unless the cluster has kept running.
func (w *watch) advanceIfUnchanged(modified, revision int64, keptRunning bool) {
	restored := modified < w.lastEvent || revision-w.next > maxKeyGap
	unchanged := modified == w.lastEvent || (keptRunning && modified < w.next)
	if unchanged && !restored {
		w.completeThrough(revision)
	}
}

// key returns the first key of the watch. etcd takes an empty one for the smallest.
func (w *watch) key() []byte {
	if key := w.request.GetKey(); len(key) > 0 {
		return key
	}
	return []byte{0}
}
