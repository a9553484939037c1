package resume

import (
	"google.golang.org/protobuf/proto"

	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// duplicateID is the reason that etcd gives when it rejects a watch whose ID is in use.
const duplicateID = "mvcc: duplicate watch ID provided on the WatchStream"

// subscribe queues the creation of a watch on the stream. Any earlier subscription of that watch is removed.
func (st *Stream) subscribe(w *watch) {
	st.unsubscribe(w)
	sub := &subscription{watch: w, serverID: noWatch}
	st.subs[w], st.unsent = sub, append(st.unsent, sub)
}

// unsubscribe removes the subscription of a watch. If its create request is in flight, it is canceled at the member when the
// response arrives with its ID.
func (st *Stream) unsubscribe(w *watch) {
	if sub := st.subs[w]; sub != nil {
		st.deactivate(sub)
		delete(st.subs, w)
		delete(st.failed, w)
	}
}

// isCurrent reports whether a subscription has been neither removed nor replaced.
func (st *Stream) isCurrent(sub *subscription) bool { return st.subs[sub.watch] == sub }

// deactivate cancels a subscription at the member, if the member has it.
func (st *Stream) deactivate(sub *subscription) {
	if sub.serverID == noWatch {
		return
	}
	request := &pb.WatchCancelRequest{WatchId: sub.serverID}
	st.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: request}})
	delete(st.active, sub.serverID)
	sub.serverID = noWatch
}

// canCreate reports whether a create request can be sent now. grpc-proxy can respond to several out of order. So only one
// may be in flight until the peer is known to be a member.
func (st *Stream) canCreate() bool {
	return len(st.unsent) > 0 && (len(st.sent) == 0 || st.peer.isMember)
}

// RejectNewWatches limits the stream to the watches that a member has already allowed on another stream. Any other watch is
// rejected with the given reason, and never sent. It is for a stream that carries another token than the client's own.
func (st *Stream) RejectNewWatches(reason string) { st.rejectNewReason = reason }

// takeCreations returns the create requests that can be sent now. They are built only here, so that each has the newest
// start revision. If several are waiting, [proxyProbe] goes first. Once it has shown that the peer is a member, all are
// sent without waiting for responses, see [Stream.canCreate]. A round trip per watch would delay a move.
func (st *Stream) takeCreations() (requests []*pb.WatchRequest) {
	if len(st.unsent) > 1 && len(st.sent) == 0 {
		st.probe()
	}
	for st.canCreate() {
		sub := dequeue(&st.unsent)
		if !st.isCurrent(sub) {
			continue
		}
		if st.rejectNewReason != "" && sub.watch.isNew() {
			header := st.session.history.header(st.session.history.revision)
			st.fail(sub, &pb.WatchResponse{Header: header, Created: true, Canceled: true, CancelReason: st.rejectNewReason})
			continue
		}
		request := sub.watch.createRequest(st.nextServerID())
		sub.resumed, sub.start = sub.watch.announced(), request.GetStartRevision()
		sub.dropBelow, sub.requestsBefore = sub.watch.next, st.progress.requests
		st.sent = append(st.sent, sub)
		requests = append(requests, &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: request}})
	}
	return requests
}

// nextServerID returns the watch ID for the next create request, or zero to let the peer choose.
//
// etcd up to 3.4.21 and 3.5.5 rejects a request under the ID in that request, by default 0, and then holds back the events
// of the existing watch with that ID. So we choose unique IDs once the peer is known to be etcd, which is after the first
// response. Another server may not support chosen IDs.
func (st *Stream) nextServerID() int64 {
	if st.peer.isEtcd {
		st.lastServerID++
	}
	return st.lastServerID
}

// recreating reports whether some announced watch has yet to be created on the stream.
func (st *Stream) recreating() bool {
	known := func(sub *subscription) bool { return sub.watch.announced() && st.isCurrent(sub) }
	return slices.ContainsFunc(st.sent, known) || slices.ContainsFunc(st.unsent, known)
}

// Creation says what a create request was sent for.
type Creation int

const (
	// Unwanted means that nobody waits for the watch: it is the session's own probe, or it has ended meanwhile.
	Unwanted Creation = iota
	// New is a watch whose creation response the client is waiting for.
	New
	// Recreated is an announced watch that is moving to this stream.
	Recreated
)

// NextCreation says what the oldest create request in flight is for. The next creation response belongs to that request.
func (st *Stream) NextCreation() Creation {
	switch {
	case len(st.sent) == 0 || st.sent[0].watch.request == proxyProbe || !st.isCurrent(st.sent[0]):
		return Unwanted
	case st.sent[0].watch.announced():
		return Recreated
	}
	return New
}

// onCreated handles the response to the oldest create request in flight, which either accepts or rejects the watch.
func (st *Stream) onCreated(r *pb.WatchResponse) {
	if len(st.sent) == 0 {
		return
	}
	sub := dequeue(&st.sent)
	w, rejected := sub.watch, r.GetCanceled() || r.GetWatchId() == noWatch
	st.peer.isEtcd = st.peer.isEtcd || r.GetHeader().GetMemberId() != 0
	if !rejected {
		sub.serverID, sub.createdAt = r.GetWatchId(), r.GetHeader().GetRevision()
		st.active[sub.serverID] = sub
	}
	switch {
	case w.request == proxyProbe:
		st.deactivate(sub)
		st.onProxyProbe(r)
	case !st.isCurrent(sub):
		st.deactivate(sub)
	case rejected:
		st.fail(sub, r)
	case !w.announced() && !st.session.isFirstPending(w):
		// The rejection of an earlier watch is being held back. The client must get the responses in order, so this watch
		// fails on this stream too, and is tried again together with that one.
		st.fail(sub, proto.CloneOf(st.failed[st.session.pending[0]].failure))
	case !w.announced() && st.session.isIDTaken(w.chosenID()):
		r.Canceled, r.CancelReason = true, duplicateID
		st.fail(sub, r)
	case !w.announced():
		st.skipSeenRevisions(w, r.GetHeader())
		st.session.announce(w, r)
	case sub.start == 0 && sub.createdAt >= w.next:
		st.subscribe(w) // Another stream has announced the watch at an earlier revision, so this one would miss events.
	case sub.start == 0:
		sub.dropBelow = w.next
	case sub.resumed:
		st.progress.caughtUp, st.progress.quietTicks = false, 0
	}
}
