package resume

import (
	"cmp"
	"maps"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// fail records that the member has refused, cancelled or compacted a subscription.
func (st *Stream) fail(sub *subscription, r *pb.WatchResponse) {
	st.deactivate(sub) // The member keeps a compacted watch, and answers no progress request meanwhile.
	sub.failure, st.failed[sub.watch] = r, sub
	if st.session.isFirstPending(sub.watch) && !st.holdsRejections {
		st.session.deliverFailure(sub) // A new watch does not wait for a member that stalls.
		return
	}
	if sub.resumed && r.GetCompactRevision() != 0 && !sub.hasPassedCompaction() {
		st.planKeyRead(sub)
	}
	st.session.reconcile(sub.watch)
}

// HoldRefusals keeps the member's refusals from the client while the caller gets a new token. It can
// then open a stream with that token before it lets go of them.
func (st *Stream) HoldRejections(hold bool) {
	st.holdsRejections = hold
	st.session.reconcileAll()
}

// isCured reports whether the watch has passed the compaction that its subscription ran into.
func (sub *subscription) hasPassedCompaction() bool {
	compacted := sub.failure.GetCompactRevision()
	return compacted != 0 && sub.watch.start() >= compacted
}

// isHopeless reports whether nothing that is under way can bring a failed subscription back.
func (st *Stream) isFailureFinal(sub *subscription) bool {
	held := st.holdsRejections && sub.failure.GetCreated()
	return !held && !sub.reading
}

// leavesGap reports whether a subscription begins after the next event of its watch. That revision falls when
// an event is older than the creation response, whose revision etcd reads last, or than an old member's progress reply.
func (sub *subscription) leavesGap() bool { return sub.dropBelow > sub.watch.next }

// settle creates a watch again where it has been cured or would leave a gap, and ends it if it has failed on all streams.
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

func (s *Session) reconcileAll() {
	for _, st := range s.streams {
		byID := func(a, b *watch) int { return cmp.Compare(a.clientID, b.clientID) }
		for _, w := range slices.SortedFunc(maps.Keys(st.failed), byID) {
			s.reconcile(w)
		}
	}
}

// report ends one watch with the failure of its subscription. An announced watch keeps its ID until
// the client cancels it.
func (s *Session) deliverFailure(sub *subscription) {
	w, r := sub.watch, sub.failure
	s.end(w)
	r.WatchId = w.clientID
	if w.announced() && r.GetCreated() {
		r.Header, r.Created, r.Canceled = s.history.header(w.start()), false, true
		s.responses = append(s.responses, Response{WatchResponse: r, Kind: Rejection, Progress: s.progressOf(w)})
		return
	}
	if s.respond(Plain, r); !w.announced() {
		s.finishFirstPending()
	}
}
