package resume

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Stream is the state of one gRPC stream to a member. Its methods must not be called after Close.
type Stream struct {
	session *Session
	origin  Position // The session's history when the stream was opened.

	// subs holds the current subscription of each watch. Each of those is also in exactly one of the four collections that
	// follow, according to its state. The queues unsent and sent can also hold subscriptions that are no longer current.
	subs   map[*watch]*subscription
	unsent []*subscription          // Their create requests wait to be sent.
	sent   []*subscription          // Their create requests are in flight. Members respond to them in this order.
	active map[int64]*subscription  // The member has them, under these IDs.
	failed map[*watch]*subscription // The member has rejected, canceled or compacted them.

	peer            peer
	lastServerID    int64                      // See nextServerID.
	memberRevision  int64                      // The member has shown that it has reached this revision.
	catchUpRevision int64                      // The latest revision for which TakeCatchUpRead has returned a read.
	holdsRejections bool                       // See HoldRejections.
	rejectNewReason string                     // See RejectNewWatches.
	keyReads        map[string][]*subscription // The subscriptions whose key read has not been taken yet, by key.
	doubted         []*watch                   // The watches whose StartRead has not been taken yet.
	outbox          []*pb.WatchRequest         // The requests that wait to be sent, other than create requests.
	fragments       []*mvccpb.Event            // The events of an unfinished response. etcd sends nothing between its fragments.
	progress        progress
}

// subscription is one watch on one stream.
type subscription struct {
	watch          *watch
	resumed        bool  // The watch was already announced, so the session has chosen the start revision.
	start          int64 // The start revision in the create request. Zero means after the creation.
	dropBelow      int64 // Its events below this revision are dropped, because the client has had them.
	requestsBefore int   // How many progress requests were sent before the create request.

	serverID  int64 // The watch's ID at the member, or noWatch while the member does not have it.
	createdAt int64 // The revision in the member's creation response.

	failure *pb.WatchResponse // The response with which it has failed, or nil.
	reading bool              // A key read is under way, which may still let the watch continue.
}

// completeThrough records that the watch is complete through a revision, which the client may be told. From then on, no
// other stream may deliver events from before the start of this subscription.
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

// Close removes the stream from its session, which must have another. A watch that has failed on all remaining streams ends.
// A progress request of the client that has had no reply is repeated on one of them.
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

// OnResponse takes a response from the member. It ignores the response and reports false if that comes from another cluster.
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

// joinFragments collects fragments, and reports whether r is now a whole response. The client gets no fragment before the
// last has arrived, so a stream that breaks never leaves it with part of a revision.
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

// onWatchResponse passes on the events or the progress notification of one watch, unless the client already has them from
// another stream.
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
	} else if revision < max(w.next-1, w.rewoundFrom) {
		return
	} else {
		w.lastNotified = revision
	}
	sub.completeThrough(revision)
	s.deliveredRevision, r.WatchId = max(s.deliveredRevision, revision), w.clientID
	s.respondInParts(sub, r)
	if len(s.streams) > 1 { // Otherwise the watch has only this subscription, which works.
		s.reconcile(w)
	}
}
