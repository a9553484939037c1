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

// position is the newest point of the cluster's history that the session has seen.
type position struct {
	cluster, term uint64
	revision      int64
}

func (p *position) isForeign(h *pb.ResponseHeader) bool {
	return p.cluster != 0 && h.GetClusterId() != 0 && h.GetClusterId() != p.cluster
}

// leadsTo reports whether a header can stem from this point of the history or a later one.
func (p *position) leadsTo(h *pb.ResponseHeader) bool {
	return h.GetClusterId() == p.cluster && h.GetRaftTerm() >= p.term && h.GetRevision() >= p.revision
}

func (p *position) advance(h *pb.ResponseHeader) {
	if h.GetClusterId() != 0 { // grpc-proxy makes up headers without one.
		*p = position{cluster: h.GetClusterId(), term: max(p.term, h.GetRaftTerm()), revision: max(p.revision, h.GetRevision())}
	}
}

// Observe records the header of a read, and reports whether it continues the history that the
// session has seen. If a linearizable read after the end of a stream does not, the cluster was
// restored or replaced, and the session must be dropped.
func (s *Session) Observe(h *pb.ResponseHeader) bool {
	if !s.history.leadsTo(h) {
		return false
	}
	s.history.advance(h)
	return true
}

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

// CompactionCheck returns a cheap read that fails with ErrCompacted if resuming a watch would. It
// needs no permission beyond those of the watch. The result is nil if the session is not resumable.
func (s *Session) CompactionCheck() *pb.RangeRequest {
	if !s.Resumable() {
		return nil
	}
	w := s.oldest()
	return &pb.RangeRequest{Key: w.key(), Revision: min(w.start(), s.history.revision), CountOnly: true, Serializable: true}
}

// KeyRead is a read that may show that the key of a watch has not changed.
type KeyRead struct {
	Request *pb.RangeRequest
	watch   *watch
	after   position // Concurrent reads can be answered in any order, but not before this point.
}

// KeyReads returns a read for each watch of a single key. Ranges have none: a key that was created
// and deleted again leaves no trace after a compaction.
func (s *Session) KeyReads() []KeyRead {
	byID := func(a, b *watch) int { return cmp.Compare(a.clientID, b.clientID) }
	var reads []KeyRead
	for _, w := range slices.SortedFunc(maps.Values(s.watches), byID) {
		if !w.ended && len(w.request.GetRangeEnd()) == 0 {
			reads = append(reads, KeyRead{Request: &pb.RangeRequest{Key: w.key(), KeysOnly: true, Serializable: true}, watch: w, after: s.history})
		}
	}
	return reads
}

// OnKeyRead advances a watch whose key exists and was last changed before its resume revision. A
// restore can bring back an older value that meets this too. So the change must be the watch's own last
// event, unless the caller knows that the cluster has kept running.
func (s *Session) OnKeyRead(read KeyRead, r *pb.RangeResponse, keptRunning bool) {
	if !read.after.leadsTo(r.GetHeader()) || len(r.GetKvs()) != 1 {
		return
	}
	s.history.advance(r.GetHeader())
	w, modified, revision := read.watch, r.GetKvs()[0].GetModRevision(), r.GetHeader().GetRevision()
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
