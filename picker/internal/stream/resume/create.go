package resume

import (
	"google.golang.org/protobuf/proto"

	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// duplicateID is etcd's reason for refusing a watch whose ID is in use.
const duplicateID = "mvcc: duplicate watch ID provided on the WatchStream"

// subscribe has a watch created on the stream, in place of any earlier subscription.
func (st *Stream) subscribe(w *watch) {
	st.unsubscribe(w)
	sub := &subscription{watch: w, serverID: noWatch}
	st.subs[w], st.unsent = sub, append(st.unsent, sub)
}

// unsubscribe makes a subscription obsolete. One that is being created is cancelled when its ID is known.
func (st *Stream) unsubscribe(w *watch) {
	if sub := st.subs[w]; sub != nil {
		st.deactivate(sub)
		delete(st.subs, w)
		delete(st.failed, w)
	}
}

func (st *Stream) isCurrent(sub *subscription) bool { return st.subs[sub.watch] == sub }

// deactivate removes a subscription from the member.
func (st *Stream) deactivate(sub *subscription) {
	if sub.serverID == noWatch {
		return
	}
	request := &pb.WatchCancelRequest{WatchId: sub.serverID}
	st.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: request}})
	delete(st.active, sub.serverID)
	sub.serverID = noWatch
}

// canCreate allows only one request in flight unless the peer is a member, because grpc-proxy can
// answer them out of order.
func (st *Stream) canCreate() bool {
	return len(st.unsent) > 0 && (len(st.sent) == 0 || st.peer.isMember)
}

// RefuseNewWatches limits the stream to the watches that a member has allowed on another. The rest are refused for
// the given reason, and never sent. It is for a stream with other credentials than the client's.
func (st *Stream) RejectNewWatches(reason string) { st.rejectNewReason = reason }

// takeCreations chooses the start revisions as late as possible.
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

// nextServerID returns the ID to ask for, or zero to leave the choice to the peer. etcd up to 3.4.21 and 3.5.5
// gives a refusal the ID of its request, and then holds back the events of the watch with that ID. So only the
// first request leaves the choice, and all do if the peer is another server, which may not take IDs.
func (st *Stream) nextServerID() int64 {
	if st.peer.isEtcd {
		st.lastServerID++
	}
	return st.lastServerID
}

// recreating reports whether watches that the client knows are still being created on the stream.
func (st *Stream) recreating() bool {
	known := func(sub *subscription) bool { return sub.watch.announced() && st.isCurrent(sub) }
	return slices.ContainsFunc(st.sent, known) || slices.ContainsFunc(st.unsent, known)
}

// AwaitsCreation reports whether a create request is in flight.
func (st *Stream) AwaitsCreation() bool { return len(st.sent) > 0 }

// Creation is what a create request is for.
type Creation int

const (
	// Unwanted is the session's own probe, a watch that has ended since, or nothing.
	Unwanted Creation = iota
	// New is a watch that the client waits for.
	New
	// Recreated is a watch that the client knows.
	Recreated
)

// NextCreation says what the next creation response will answer.
func (st *Stream) NextCreation() Creation {
	switch {
	case len(st.sent) == 0 || st.sent[0].watch.request == proxyProbe || !st.isCurrent(st.sent[0]):
		return Unwanted
	case st.sent[0].watch.announced():
		return Recreated
	}
	return New
}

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
		// The refusal of an earlier watch is being held. This one shares its fate, which keeps the order.
		st.fail(sub, proto.CloneOf(st.failed[st.session.pending[0]].failure))
	case !w.announced() && st.session.isIDTaken(w.chosenID()):
		r.Canceled, r.CancelReason = true, duplicateID
		st.fail(sub, r)
	case !w.announced():
		st.skipSeenRevisions(w, r.GetHeader())
		st.session.announce(w, r)
	case sub.start == 0 && sub.createdAt >= w.next:
		st.subscribe(w) // Another stream has announced the watch at an earlier revision.
	case sub.start == 0:
		sub.dropBelow = w.next
	case sub.resumed:
		st.progress.caughtUp, st.progress.quietTicks = false, 0
	}
}
