package resume

import pb "go.etcd.io/etcd/api/v3/etcdserverpb"

// A restore without a revision bump takes the cluster back, say from revision 90 to 50. A client that resumes a watch at 81 gets
// no error, because etcd takes that for a future revision. The watch then silently misses the events from 51 to 80.
//
// The request does not tell such a watch from one that is meant to start in the future. But if the cluster has once had the
// revision before the start, and a linearizable read now shows a lower one, history has been undone. The watch then ends as
// compacted, which is the one error after which every client reads its keys again.
//
// This finds nothing if the restored cluster has already passed that revision, if this process has not seen the earlier history,
// or once the mark has expired. A restore therefore still needs the bump.

// StartRead is a linearizable read that decides whether the start revisions of some watches have been undone.
type StartRead struct {
	Request *pb.RangeRequest
	watches []*watch
}

// DoubtStart takes a creation response before it is passed to [Stream.OnResponse], and a revision that the cluster has had
// before it may have been restored. It queues a [StartRead] if the client's start revision depends on history that lies
// between the two. The response alone proves nothing, because its member may only lag.
//
// A watch that moves is examined again, since its earlier stream may have ended before the read.
func (st *Stream) DoubtStart(created *pb.WatchResponse, formerRevision int64) {
	isFromMember := created.GetHeader().GetMemberId() != 0 // grpc-proxy creates some headers itself.
	if !isFromMember || created.GetCanceled() || st.NextCreation() == Unwanted {
		return
	}
	w := st.sent[0].watch
	if w.startsBeyond(created.GetHeader().GetRevision()) && !w.startsBeyond(formerRevision) {
		st.doubted = append(st.doubted, w)
	}
}

// startsBeyond reports whether the client has asked to skip revisions that come after the given one.
func (w *watch) startsBeyond(revision int64) bool { return w.request.GetStartRevision() > revision+1 }

// HasStartRead reports whether [Stream.TakeStartRead] may be called.
func (st *Stream) HasStartRead() bool { return len(st.doubted) > 0 }

// TakeStartRead returns one read for all watches that are in doubt. A watch that is created later needs another, because its
// start revision can be newer than the response to this one.
func (st *Stream) TakeStartRead() StartRead {
	read := StartRead{Request: &pb.RangeRequest{Key: st.doubted[0].key(), CountOnly: true}, watches: st.doubted}
	st.doubted = nil
	return read
}

// OnStartRead takes the header of the response to that read, which is nil after an error. It ends the watches whose start has
// been undone, and reports whether there were any. Their compaction revision is the current one, from which a watch can start.
func (s *Session) OnStartRead(read StartRead, current *pb.ResponseHeader) (hasEndedAny bool) {
	revision := current.GetRevision()
	if revision == 0 || s.history.isForeign(current) {
		return false
	}
	for _, w := range read.watches {
		if w.ended || !w.announced() || !w.startsBeyond(revision) {
			continue
		}
		s.end(w)
		compacted := &pb.WatchResponse{Header: s.history.header(revision), WatchId: w.clientID, Canceled: true, CompactRevision: revision}
		s.responses = append(s.responses, Response{WatchResponse: compacted, WasUndone: true})
		hasEndedAny = true
	}
	return hasEndedAny
}
