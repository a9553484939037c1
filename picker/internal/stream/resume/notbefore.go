package resume

import pb "go.etcd.io/etcd/api/v3/etcdserverpb"

// The client of a proxy can have seen a revision at one member that the member of its stream has not reached. That
// revision can also be another cluster's, so a watch skips only what its own member has shown to be past.

// maxProgressRetries ends the requests for a revision that the member never reaches.
const maxProgressRetries = 8

// NotBefore says which revision the client may have seen, or zero. The watches of its next requests begin after that
// revision, and it gets progress replies until one has reached it.
func (s *Session) NotBefore(revision int64) { s.notBefore = revision }

// TakeCatchUpRead returns the linearizable read to make before a creation response is passed on, or nil. There is one
// for each revision that the client has seen and the member has not shown.
func (st *Stream) TakeCatchUpRead(created *pb.WatchResponse) *pb.RangeRequest {
	if created.GetCanceled() || st.NextCreation() != New {
		return nil
	}
	w := st.sent[0].watch
	if st.observeRevision(created.GetHeader()); w.notBefore <= max(st.memberRevision, st.catchUpRevision) {
		return nil
	}
	st.catchUpRevision = w.notBefore
	return &pb.RangeRequest{Key: w.key(), CountOnly: true}
}

// OnCatchUpRead takes the response, which is nil after an error.
func (st *Stream) OnCatchUpRead(created *pb.WatchResponse, r *pb.RangeResponse) {
	if r.GetHeader().GetClusterId() == created.GetHeader().GetClusterId() {
		st.observeRevision(r.GetHeader())
	}
}

func (st *Stream) observeRevision(h *pb.ResponseHeader) {
	if h.GetMemberId() != 0 { // grpc-proxy makes up headers without one.
		st.memberRevision = max(st.memberRevision, h.GetRevision())
	}
}

// skipSeenRevisions has a new watch begin as it would on a member that does not lag.
func (st *Stream) skipSeenRevisions(w *watch, created *pb.ResponseHeader) {
	st.observeRevision(created)
	past := min(w.notBefore, st.memberRevision)
	if past == 0 || created == nil {
		return
	}
	w.earliestStart = past + 1
	if created.Revision < past {
		created.Revision, st.session.deliveredRevision = past, max(st.session.deliveredRevision, past)
	}
}

// asksAgain reports whether a progress reply leaves the client waiting for a later one.
func (st *Stream) needsLaterReply(revision int64) bool {
	return revision < st.session.notBefore && st.progress.clientReplies < maxProgressRetries
}
