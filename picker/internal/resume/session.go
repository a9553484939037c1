package resume

import (
	"maps"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Session holds the watches of what clientv3 takes for one stream. It is not safe for concurrent use.
type Session struct {
	watches map[int64]*watch // The announced watches by client ID.
	nextID  int64
	history position
	stream  stream
}

// stream is the state that ends with a gRPC stream.
type stream struct {
	active map[int64]*watch // The created watches by server ID.
	// queue holds the watches to create, announced ones first. Only its head is in flight, because
	// grpc-proxy can answer create requests out of order.
	queue     []*watch
	outbox    []*pb.WatchRequest
	fragments []*mvccpb.Event // etcd sends the fragments of a response without anything in between.
	progress  progress
}

// Verdict says what to do with a response.
type Verdict int

const (
	// Deliver passes the response, which may have been changed, to the client.
	Deliver Verdict = iota
	// Hide keeps the response from the client.
	Hide
	// Abandon ends the session: the client must resume its watches itself.
	Abandon
)

// NewSession returns a session for a stream that has just been opened.
func NewSession() *Session {
	return &Session{watches: map[int64]*watch{}, stream: stream{active: map[int64]*watch{}}}
}

// Resumable reports whether there are watches to resume, and each has a known revision.
func (s *Session) Resumable() bool {
	oldest := s.oldest()
	return oldest != nil && oldest.next > 0 && s.history.cluster != 0
}

// Reopen starts to recreate the watches on a new stream. The session must be [Session.Resumable].
func (s *Session) Reopen() {
	maps.DeleteFunc(s.watches, func(_ int64, w *watch) bool { return w.ended })
	old := s.stream
	s.stream = stream{active: make(map[int64]*watch, len(s.watches)), progress: old.progress.successor()}
	for _, id := range slices.Sorted(maps.Keys(s.watches)) {
		s.enqueue(s.watches[id])
	}
	for _, w := range old.queue {
		if !w.announced() && w.request != proxyProbe {
			s.enqueue(w)
		}
	}
}

// Recreating reports whether watches that the client knows are still missing on the stream.
func (s *Session) Recreating() bool {
	return len(s.stream.queue) > 0 && s.stream.queue[0].announced()
}

// HasRequests reports whether [Session.TakeRequests] would return any.
func (s *Session) HasRequests() bool { return len(s.stream.outbox) > 0 }

// TakeRequests returns the requests to send on the stream, in order.
func (s *Session) TakeRequests() []*pb.WatchRequest {
	requests := s.stream.outbox
	s.stream.outbox = nil
	return requests
}

// OnRequest takes a request from the client.
func (s *Session) OnRequest(now time.Time, r *pb.WatchRequest) {
	switch request := r.GetRequestUnion().(type) {
	case *pb.WatchRequest_CreateRequest:
		s.enqueue(&watch{request: request.CreateRequest, clientID: noWatch})
	case *pb.WatchRequest_CancelRequest:
		s.cancel(request.CancelRequest.GetWatchId())
	case *pb.WatchRequest_ProgressRequest:
		s.onClientProgressRequest(now)
	default:
		s.send(r)
	}
}

// OnResponse takes a response from the member.
func (s *Session) OnResponse(r *pb.WatchResponse) Verdict {
	if s.history.isForeign(r.GetHeader()) {
		return Abandon
	}
	s.history.advance(r.GetHeader())
	switch {
	case r.GetCreated():
		return s.onCreated(r)
	case r.GetWatchId() == noWatch:
		return s.onProgressReply(r.GetHeader().GetRevision())
	}
	w := s.stream.active[r.GetWatchId()]
	if w == nil {
		return Hide
	}
	r.WatchId = w.clientID
	switch {
	case r.GetCompactRevision() != 0:
		w.ended = true // The member keeps the watch until the client cancels it.
	case r.GetCanceled():
		delete(s.stream.active, w.serverID)
		delete(s.watches, w.clientID)
	case len(r.GetEvents()) > 0:
		return s.onEvents(w, r)
	default:
		w.completeThrough(r.GetHeader().GetRevision())
	}
	return Deliver
}

// onEvents joins fragments, so that a broken stream never leaves the client with a part of a response.
func (s *Session) onEvents(w *watch, r *pb.WatchResponse) Verdict {
	if r.GetEvents()[0].GetKv().GetModRevision() <= w.recreatedAt {
		s.stream.progress.replayed = true
	}
	if r.GetFragment() {
		s.stream.fragments = append(s.stream.fragments, r.GetEvents()...)
		return Hide
	}
	if s.stream.fragments != nil {
		r.Events, s.stream.fragments = append(s.stream.fragments, r.GetEvents()...), nil
	}
	if r.Events = w.accept(r.GetEvents()); len(r.Events) == 0 {
		return Hide
	}
	return Deliver
}

func (s *Session) send(r *pb.WatchRequest) { s.stream.outbox = append(s.stream.outbox, r) }
