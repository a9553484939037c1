package resume

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// A client of the gateway can write at one member and then watch at another, which lags. If its Put has returned revision 10
// and the watch is created at 8, it would get its own write as an event, which cannot happen on a connection to one member.
// So such a watch begins after revision 10.
//
// That revision could also be from another cluster, or from before a restore, and skipping to it would then hide real
// events. So a watch only skips revisions that its own member has shown to exist.

// maxProgressRetries limits how often a client's progress request is repeated, in case the member never reaches its
// revision.
const maxProgressRetries = 8

// quickRepeat is the pause before the first of those repetitions. It is about as long as a follower lags on a healthy
// cluster. The later ones are catchUpInterval apart.
const quickRepeat = 5 * time.Millisecond

// NotBefore sets the newest revision that the client may have seen, or zero. The watches that it creates from now on begin
// after that revision, unless they name their own. Its progress requests are repeated until a reply has reached it.
func (s *Session) NotBefore(revision int64) { s.notBefore = revision }

// TakeCatchUpRead takes a creation response before it is passed to [Stream.OnResponse]. If the member is behind the client,
// it returns a linearizable read, which makes the member catch up. Otherwise it returns nil, as it does if such a read has
// already been made for that revision.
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

// OnCatchUpRead takes the response to that read, which is nil after an error.
func (st *Stream) OnCatchUpRead(created *pb.WatchResponse, r *pb.RangeResponse) {
	if r.GetHeader().GetClusterId() == created.GetHeader().GetClusterId() {
		st.observeRevision(r.GetHeader())
	}
}

func (st *Stream) observeRevision(h *pb.ResponseHeader) {
	if h.GetMemberId() != 0 { // grpc-proxy creates some headers itself, without a member ID.
		st.memberRevision = max(st.memberRevision, h.GetRevision())
	}
}

// skipSeenRevisions makes a new watch begin as it would on a member that does not lag: after the revision from
// [Session.NotBefore], or after the newest that its member has shown if that is lower. It raises the revision in the header
// of the creation response accordingly.
func (st *Stream) skipSeenRevisions(w *watch, created *pb.ResponseHeader) {
	st.observeRevision(created)
	past := min(w.notBefore, st.memberRevision)
	if created == nil {
		return
	}
	w.earliestStart = past + 1
	if created.Revision < past {
		created.Revision, st.session.deliveredRevision = past, max(st.session.deliveredRevision, past)
	}
}

// needsLaterReply reports whether the client's progress request should be repeated, because the reply is older than the
// revision from [Session.NotBefore]. The repetitions end after maxProgressRetries replies. The client may be waiting for the
// revision of its own write.
func (st *Stream) needsLaterReply(revision int64) bool {
	return revision < st.session.notBefore && st.progress.clientReplies < maxProgressRetries
}

// deservesQuickRepeat reports whether a reply that needs a later one is held back, and its request repeated after
// quickRepeat. A cache that got it would wait for its own next request, which takes 100 ms in Kubernetes.
//
// That is only for the first reply to a request, so a member that lags for longer hardly delays the client's notification. And
// it is never for two replies in a row, or a client that sends requests in quick succession would get none.
func (p *progress) deservesQuickRepeat(followsHeldReply bool) bool {
	return p.clientReplies == 1 && !followsHeldReply
}

// repeatsNotification reports whether the client has had a notification for its latest request, which it does from the second
// reply on, and a further reply would tell it nothing new. clientv3 would pass that to every watch of the stream.
func (st *Stream) repeatsNotification(revision int64) bool {
	return st.progress.clientReplies > 2 && revision == st.session.deliveredRevision
}
