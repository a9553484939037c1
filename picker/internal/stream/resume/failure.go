package resume

import (
	"cmp"
	"maps"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// fail records that the member has rejected, canceled or compacted a subscription. An announced watch ends only if no other
// stream can serve it. A new one fails as soon as it is the first pending watch, unless rejections are being held.
func (st *Stream) fail(sub *subscription, r *pb.WatchResponse) {
	st.deactivate(sub) // The member keeps a compacted watch, and replies to no progress request while it does.
	sub.failure, st.failed[sub.watch] = r, sub
	if st.session.isFirstPending(sub.watch) && !st.holdsRejections {
		st.session.deliverFailure(sub) // A new watch does not wait for the other stream, whose member may be stalled.
		return
	}
	if sub.resumed && r.GetCompactRevision() != 0 && !sub.hasPassedCompaction() {
		st.planKeyRead(sub)
	}
	st.session.reconcile(sub.watch)
}

// HoldRejections says whether to keep the member's rejections from the client. The caller holds them while it gets a new
// token, opens a stream with that token, and only then releases them. The watches thus never have failed on all streams.
func (st *Stream) HoldRejections(hold bool) {
	st.holdsRejections = hold
	st.session.reconcileAll()
}

// hasPassedCompaction reports whether the subscription has failed as compacted, but its watch has advanced to the compaction
// revision since. It can then be created again.
func (sub *subscription) hasPassedCompaction() bool {
	compacted := sub.failure.GetCompactRevision()
	return compacted != 0 && sub.watch.start() >= compacted
}

// isFailureFinal reports whether neither a login nor a key read is under way that could bring a failed subscription back.
func (st *Stream) isFailureFinal(sub *subscription) bool {
	held := st.holdsRejections && sub.failure.GetCreated()
	return !held && !sub.reading
}

// leavesGap reports whether a subscription begins after the next event that its watch needs.
//
// That can happen because watch.next can decrease. etcd registers a watch before it reads the revision for the creation
// response, so the response can say 12 and be followed by an event of revision 11. The progress reply of an old release can
// overtake events in the same way.
func (sub *subscription) leavesGap() bool { return sub.dropBelow > sub.watch.next }

// reconcile brings the subscriptions of a watch in line with its state. It creates the watch again on each stream where it
// has passed a compaction or would leave a gap. It ends the watch if that has finally failed on all streams.
//
// A stream on an ejected member keeps a watch alive only until package watch closes it, see maxEjectedStay there.
func (s *Session) reconcile(w *watch) {
	var newest *subscription
	lost := 0
	for _, st := range s.streams {
		switch sub := st.subs[w]; {
		case sub == nil:
		case sub.hasPassedCompaction(), sub.failure == nil && sub.leavesGap():
			st.subscribe(w)
		case sub.failure != nil && st.isFailureFinal(sub):
			newest = sub
			lost++
		}
	}
	if lost == len(s.streams) && (w.announced() || s.isFirstPending(w)) {
		s.deliverFailure(newest)
	}
}

// reconcileAll reconciles every watch that has failed on some stream, in a deterministic order.
func (s *Session) reconcileAll() {
	for _, st := range s.streams {
		byID := func(a, b *watch) int { return cmp.Compare(a.clientID, b.clientID) }
		for _, w := range slices.SortedFunc(maps.Keys(st.failed), byID) {
			s.reconcile(w)
		}
	}
}

// deliverFailure ends a watch, and gives the client the response with which its subscription has failed. An announced watch
// keeps its ID until the client cancels it.
func (s *Session) deliverFailure(sub *subscription) {
	w, r := sub.watch, sub.failure
	s.end(w)
	r.WatchId = w.clientID
	if w.announced() && r.GetCreated() {
		r.Header, r.Created, r.Canceled = s.history.header(w.start()), false, true
		s.responses = append(s.responses, Response{WatchResponse: r, Kind: Rejection, Progress: s.progressOf(w), WasMoved: true})
		return
	}
	isCatchingUp := sub.resumed && w.start() < sub.createdAt
	if s.responses = append(s.responses, Response{WatchResponse: r, WasMoved: isCatchingUp}); !w.announced() {
		s.finishFirstPending()
	}
}

// HasCompactedWatch reports whether the member has reported a watch as compacted, and no key read can bring that back. Only
// another stream then keeps the watch alive.
func (st *Stream) HasCompactedWatch() bool {
	for _, sub := range st.failed {
		if sub.failure.GetCompactRevision() != 0 && st.isFailureFinal(sub) {
			return true
		}
	}
	return false
}
