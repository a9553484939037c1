package resume

import (
	"maps"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Session holds the watches of one client stream, and the responses that are queued for the client. Neither it nor its
// streams are safe for concurrent use.
type Session struct {
	watches   map[int64]*watch // The announced watches, by the ID under which the client knows them.
	pending   []*watch         // The watches that are not announced yet, in the order of their requests.
	heldCount int              // How many requests are held behind those, see watch.heldRequests.
	nextID    int64            // Where the search for a free client ID begins.
	streams   []*Stream        // The open streams, oldest first. Each has a subscription for every watch that has not ended.

	history           Position   // The newest position in any response.
	deliveredRevision int64      // The highest revision in any event or progress notification for the client.
	notBefore         int64      // See NotBefore.
	responses         []Response // The queue for the client.
	eventBytes        int        // The approximate size of the events in that queue.
	partSizes         PartSizes  // See SplitResponses.
	interruptedAt     int64      // See SetInterruptedAt.
}

// Response is a message for the client.
type Response struct {
	*pb.WatchResponse
	Kind Kind
	// Progress is set only for a [Rejection]. It is the notification that [Session.ReportProgress] would have queued for the
	// rejected watch, or nil.
	Progress *pb.WatchResponse
	// WasMoved is set if the response ends a watch that has not caught up since the session moved it.
	WasMoved bool
	// WasUndone is set if the response ends a watch whose start revision a restore has undone, see [Session.OnStartRead].
	WasUndone bool
}

// Kind tells the responses that etcd could have sent from those that the watch protocol has no message for.
type Kind int

const (
	// Plain is an ordinary response, which is passed on unchanged.
	Plain Kind = iota
	// Rejection ends an announced watch with its CancelReason, because no member would create it again.
	Rejection
	// Confirmation is not for the application. It makes clientv3 cancel the watch if it no longer wants it, see
	// [Session.ConfirmWatches].
	Confirmation
)

// NewSession returns a session, which needs a stream before its first request.
func NewSession() *Session { return &Session{watches: map[int64]*watch{}} }

// Resumable reports whether the watches can be created on another stream. That needs a resume revision for each of them, and
// the cluster's ID.
func (s *Session) Resumable() bool {
	oldest := s.oldest()
	return oldest == nil || (oldest.next > 0 && s.history.cluster != 0)
}

// Open adds a stream, on which all watches are created. The session must be [Session.Resumable].
func (s *Session) Open() *Stream {
	live := s.live()
	if len(live) == 0 {
		s.history, s.deliveredRevision = Position{}, 0 // Without a watch, the client can just as well continue on another cluster.
	}
	st := newStream(s, len(live) == 0)
	s.streams = append(s.streams, st)
	for _, w := range slices.Concat(live, s.pending) {
		st.subscribe(w)
	}
	return st
}

// live returns the announced watches that have not ended, in the order of their IDs.
func (s *Session) live() []*watch {
	var live []*watch
	for _, id := range slices.Sorted(maps.Keys(s.watches)) {
		if w := s.watches[id]; !w.ended {
			live = append(live, w)
		}
	}
	return live
}

// ConfirmWatches queues a [Confirmation] for each watch that has never had an event. If the application cancels a watch
// while it is being created, clientv3 tells the member only when the next response for it arrives. Until then, we would keep
// moving a watch that nobody reads.
func (s *Session) ConfirmWatches() {
	for _, w := range s.live() {
		if !w.confirmed && w.lastEvent == 0 {
			w.confirmed = true
			s.respond(Confirmation, &pb.WatchResponse{Header: s.history.header(w.start()), WatchId: w.clientID})
		}
	}
}

// ReportProgress queues a progress notification for each watch that has advanced beyond its last event. The client can then
// resume the watch from there by itself.
func (s *Session) ReportProgress() {
	for _, w := range s.live() {
		if notification := s.progressOf(w); notification != nil {
			s.respond(Plain, notification)
		}
	}
}

// progressOf returns the progress notification for a watch, or nil if the watch has not advanced. Older releases of clientv3
// resume at the revision of a notification rather than after it. They would then get the last event again, or one from
// before the watch's start.
func (s *Session) progressOf(w *watch) *pb.WatchResponse {
	revision := w.start()
	hasAdvanced := w.next > max(w.lastEvent+1, w.request.GetStartRevision())
	if !hasAdvanced || revision > s.history.revision {
		return nil
	}
	return &pb.WatchResponse{Header: s.history.header(revision), WatchId: w.clientID}
}

// HasWatches reports whether some watch has not ended, including those that are being created.
func (s *Session) HasWatches() bool {
	for _, w := range s.watches {
		if !w.ended {
			return true
		}
	}
	return len(s.pending) > 0
}

// Watches returns how many announced watches have not ended.
func (s *Session) Watches() (count int) {
	for _, w := range s.watches {
		if !w.ended {
			count++
		}
	}
	return count
}

// OnRequest takes a request from the client. One that may concern a watch which is still being created waits for that
// creation, so that requests take effect in their order. See [Session.mayConcernPendingWatches], and [Session.chooseID] for
// the watch IDs that the client sees on every stream.
func (s *Session) OnRequest(now time.Time, r *pb.WatchRequest) {
	if len(s.pending) > 0 && s.mayConcernPendingWatches(r) {
		last := s.pending[len(s.pending)-1]
		last.heldRequests = append(last.heldRequests, heldRequest{r, now})
		s.heldCount++
		return
	}
	s.apply(now, r)
}

// mayConcernPendingWatches reports whether a request has to be held until the watches that were requested before it are
// announced. etcd handles requests in order, so a client may cancel a watch or request progress without waiting for the
// creation response.
func (s *Session) mayConcernPendingWatches(r *pb.WatchRequest) bool {
	if cancel := r.GetCancelRequest(); cancel != nil {
		return s.watches[cancel.GetWatchId()] == nil
	}
	return r.GetProgressRequest() != nil
}

// apply carries out a request of the client. A new watch is created on all streams, and a progress request goes to the
// oldest.
func (s *Session) apply(now time.Time, r *pb.WatchRequest) {
	switch request := r.GetRequestUnion().(type) {
	case *pb.WatchRequest_CreateRequest:
		w := newWatch(request.CreateRequest, s.notBefore)
		w.resumedByClient = s.followsInterruption(request.CreateRequest)
		s.pending = append(s.pending, w)
		for _, st := range s.streams {
			st.subscribe(w)
		}
	case *pb.WatchRequest_CancelRequest:
		s.cancel(request.CancelRequest.GetWatchId())
	case *pb.WatchRequest_ProgressRequest:
		s.streams[0].onClientProgressRequest(now)
	default:
		s.streams[0].send(r)
	}
}

// announce gives a new watch its client ID and its first resume revision, and queues its creation response for the client.
func (s *Session) announce(w *watch, created *pb.WatchResponse) {
	w.clientID = s.chooseID(w)
	s.watches[w.clientID] = w
	if w.next = w.request.GetStartRevision(); w.next == 0 {
		w.completeThrough(created.GetHeader().GetRevision()) // A watch without a revision begins after its creation.
	}
	created.WatchId, w.began = w.clientID, w.start()
	s.respond(Plain, created)
	s.finishFirstPending()
}

// chooseID returns the ID that the client has requested for a watch. As in etcd, a request for zero gets the next free ID.
func (s *Session) chooseID(w *watch) int64 {
	if w.chosenID() != 0 {
		return w.chosenID()
	}
	for s.watches[s.nextID] != nil {
		s.nextID++
	}
	s.nextID++
	return s.nextID - 1
}

// isIDTaken reports whether an ID that the client has requested is reserved, or belongs to a watch that has not ended.
func (s *Session) isIDTaken(chosenID int64) bool {
	other := s.watches[chosenID]
	return chosenID == noWatch || (chosenID != 0 && other != nil && !other.ended)
}

// isFirstPending reports whether a new watch is the next to get its creation response. Clients match those responses to
// their requests by order.
func (s *Session) isFirstPending(w *watch) bool { return len(s.pending) > 0 && s.pending[0] == w }

// finishFirstPending removes the pending watch that has just got its creation response, and applies the requests that were
// held behind it.
func (s *Session) finishFirstPending() {
	for w := dequeue(&s.pending); len(w.heldRequests) > 0; s.heldCount-- {
		held := dequeue(&w.heldRequests)
		s.apply(held.arrived, held.request)
	}
	if len(s.pending) > 0 {
		s.reconcile(s.pending[0])
	}
}

// cancel ends a watch at the client's request. It responds at once instead of waiting for a member, which may be stalled.
func (s *Session) cancel(clientID int64) {
	w := s.watches[clientID]
	if w == nil {
		return
	}
	s.end(w)
	delete(s.watches, clientID)
	s.respond(Plain, &pb.WatchResponse{Header: s.history.header(s.history.revision), WatchId: clientID, Canceled: true})
}

// end removes a watch from all streams for good.
func (s *Session) end(w *watch) {
	w.ended = true
	for _, st := range s.streams {
		st.unsubscribe(w)
	}
}

func (s *Session) respond(kind Kind, r *pb.WatchResponse) {
	s.responses = append(s.responses, Response{WatchResponse: r, Kind: kind})
	s.eventBytes += eventsSize(r.GetEvents())
}

// Undelivered returns how many responses wait for [Session.TakeResponse].
func (s *Session) Undelivered() int { return len(s.responses) }

// UndeliveredBytes returns the approximate size of the events in those responses.
func (s *Session) UndeliveredBytes() int { return s.eventBytes }

// Backlog returns how many messages the session holds for the client: its unread responses, and its requests that are not
// done yet.
func (s *Session) Backlog() int {
	return len(s.responses) + len(s.pending) + s.heldCount + len(s.streams[0].outbox) + s.streams[0].progress.clientUnsent
}

// TakeResponse returns the next message for the client, or false if there is none.
func (s *Session) TakeResponse() (Response, bool) {
	if len(s.responses) == 0 {
		return Response{}, false
	}
	r := dequeue(&s.responses)
	s.eventBytes -= eventsSize(r.GetEvents())
	return r, true
}

// dequeue removes and returns the first element of a queue that is not empty.
func dequeue[T any](queue *[]T) T {
	var zero T
	head := (*queue)[0]
	(*queue)[0], *queue = zero, (*queue)[1:]
	return head
}
