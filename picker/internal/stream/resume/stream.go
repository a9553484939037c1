package resume

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Stream is the state that ends with one gRPC stream. Its methods must not be called after Close.
type Stream struct {
	session *Session
	origin  Position // The session's history when the stream was opened.

	// A current subscription is in subs, and in exactly one of the four collections after it. The two
	// queues can also hold obsolete ones.
	subs   map[*watch]*subscription
	unsent []*subscription
	sent   []*subscription         // Members answer create requests in order.
	active map[int64]*subscription // By server ID.
	failed map[*watch]*subscription

	peer            peer
	lastServerID    int64
	memberRevision  int64 // The member has shown this revision.
	catchUpRevision int64 // A catch-up read has been made for this revision.
	holdsRejections bool
	rejectNewReason string                     // See RefuseNewWatches.
	keyReads        map[string][]*subscription // The reads that have not been taken yet, by key.
	outbox          []*pb.WatchRequest         // The requests other than creations.
	fragments       []*mvccpb.Event            // etcd sends the fragments of a response without anything in between.
	progress        progress
}

// subscription is one watch on one stream.
type subscription struct {
	watch          *watch
	resumed        bool  // The session has chosen its start revision.
	start          int64 // Zero if it begins with its creation.
	dropBelow      int64 // The client must not get events below this revision from it.
	requestsBefore int   // How many progress requests were made before the create request.

	serverID  int64 // It is noWatch unless the member has the watch.
	createdAt int64 // The member's revision when it confirmed that.

	failure *pb.WatchResponse
	reading bool // A key read may still cure the failure.
}

// completeThrough takes in progress that the client may be told. Another stream must not go back before it.
func (sub *subscription) completeThrough(revision int64) {
	sub.watch.completeThrough(revision)
	sub.watch.earliestStart = max(sub.watch.earliestStart, sub.dropBelow)
}

func newStream(s *Session, caughtUp bool) *Stream {
	return &Stream{
		session: s, origin: s.history, progress: progress{caughtUp: caughtUp},
		subs: map[*watch]*subscription{}, active: map[int64]*subscription{}, failed: map[*watch]*subscription{},
	}
}

// Close removes the stream, which must not be the last. The watches that only it has carried end.
func (st *Stream) Close() {
	s := st.session
	s.streams = slices.DeleteFunc(s.streams, func(other *Stream) bool { return other == st })
	s.reconcileAll()
	if st.progress.clientWaits {
		s.streams[0].onClientProgressRequest(st.progress.clientActive)
	}
}

// Complete reports whether the stream carries all watches and has caught up, so that no other is needed.
func (st *Stream) Complete() bool {
	return st.progress.caughtUp && len(st.failed) == 0 && !st.recreating()
}

// HasRequests reports whether [Stream.TakeRequests] has work.
func (st *Stream) HasRequests() bool { return len(st.outbox) > 0 || st.canCreate() }

// TakeRequests returns the requests to send, in order.
func (st *Stream) TakeRequests() []*pb.WatchRequest {
	requests := append(st.takeCreations(), st.outbox...)
	st.outbox = nil
	return requests
}

func (st *Stream) send(r *pb.WatchRequest) { st.outbox = append(st.outbox, r) }

// OnResponse takes a response from the member. It reports false if that belongs to another cluster.
func (st *Stream) OnResponse(r *pb.WatchResponse) bool {
	if st.session.history.isForeign(r.GetHeader()) {
		return false
	}
	st.session.history.advance(r.GetHeader())
	st.progress.awaitsReply, st.progress.stalled = false, false
	if !st.joinFragments(r) {
		return true
	}
	switch sub := st.active[r.GetWatchId()]; {
	case r.GetCreated():
		st.onCreated(r)
	case r.GetWatchId() == noWatch:
		st.onProgressReply(r)
	case sub == nil:
	case r.GetCanceled() || r.GetCompactRevision() != 0:
		st.fail(sub, r)
	default:
		st.onWatchResponse(sub, r)
	}
	st.sendClientProgressRequests()
	return true
}

// joinFragments reports whether r is a whole response now. A broken stream thus never leaves the
// client with a part of one.
func (st *Stream) joinFragments(r *pb.WatchResponse) bool {
	if r.GetFragment() {
		st.fragments = append(st.fragments, r.GetEvents()...)
		return false
	}
	if st.fragments != nil {
		r.Events, st.fragments = append(st.fragments, r.GetEvents()...), nil
	}
	return true
}

// onNews passes on events or a progress notification, unless another stream was faster.
func (st *Stream) onWatchResponse(sub *subscription, r *pb.WatchResponse) {
	s, w, revision := st.session, sub.watch, r.GetHeader().GetRevision()
	if events := r.GetEvents(); len(events) > 0 {
		if sub.resumed && events[0].GetKv().GetModRevision() <= sub.createdAt {
			st.progress.quietTicks = 0
		}
		if r.Events = w.accept(events, sub.dropBelow); len(r.Events) == 0 {
			return
		}
		revision = w.lastEvent
	} else if revision < w.next-1 {
		return
	}
	sub.completeThrough(revision)
	s.deliveredRevision, r.WatchId = max(s.deliveredRevision, revision), w.clientID
	s.respondInParts(w, r)
	if len(s.streams) > 1 || sub.leavesGap() { // Otherwise its only subscription is this one, which works.
		s.reconcile(w)
	}
}
