package resume

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// store models the history of a cluster.
type store struct {
	events              []*mvccpb.Event
	revision, compacted int64
}

func header(revision int64) *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: 1, MemberId: 1, RaftTerm: 5, Revision: revision}
}

func (s *store) write(kind mvccpb.Event_EventType, keys ...string) {
	s.revision++
	for _, key := range keys {
		s.events = append(s.events, &mvccpb.Event{Type: kind, Kv: &mvccpb.KeyValue{Key: []byte(key), ModRevision: s.revision}})
	}
}

// matching returns the events of a watch between two revisions, inclusive.
func (s *store) matching(r *pb.WatchCreateRequest, from, through int64) (events []*mvccpb.Event) {
	for _, e := range s.events {
		key := string(e.Kv.Key)
		inRange := key == string(r.Key) || key > string(r.Key) && key < string(r.RangeEnd)
		filtered := e.Type == mvccpb.Event_PUT && slices.Contains(r.Filters, pb.WatchCreateRequest_NOPUT)
		if inRange && !filtered && from <= e.Kv.ModRevision && e.Kv.ModRevision <= through {
			events = append(events, e)
		}
	}
	return events
}

func (s *store) get(key []byte) *pb.RangeResponse {
	r := &pb.RangeResponse{Header: header(s.revision)}
	events := s.matching(&pb.WatchCreateRequest{Key: key}, 0, s.revision)
	if n := len(events); n > 0 && events[n-1].Type == mvccpb.Event_PUT {
		r.Kvs = append(r.Kvs, events[n-1].Kv)
	}
	return r
}

// server models one watch stream of a member, after etcd's v3rpc/watch.go and mvcc/watchable_store.go.
// Each method without arguments is a step of one of etcd's goroutines, and does nothing without work.
type server struct {
	store    *store
	applied  int64 // A member may lag behind the cluster.
	old      bool  // Progress replies are sent at once, as before etcd 3.5.13, and a refusal has the ID of its request, as before 3.5.6.
	revoked  map[string]bool
	watchers []*serverWatcher
	resumed  map[*pb.WatchCreateRequest]bool // The session has chosen its start revision.

	inbox                  []*pb.WatchRequest
	unconfirmed            *pb.WatchResponse // Its watch is registered, but its revision has not been read yet.
	control, watched, wire []*pb.WatchResponse
}

type serverWatcher struct {
	request                                 *pb.WatchCreateRequest
	id, next                                int64
	synced, compacted, cancelled, announced bool
	pending                                 []*pb.WatchResponse
}

func pop[T any](queue *[]*T) (head *T) {
	if len(*queue) > 0 {
		head, *queue = (*queue)[0], (*queue)[1:]
	}
	return head
}

func (s *server) watcher(id int64) *serverWatcher {
	if i := slices.IndexFunc(s.watchers, func(w *serverWatcher) bool { return w.id == id }); i >= 0 {
		return s.watchers[i]
	}
	return nil
}

func (s *server) receive() {
	if r := s.unconfirmed; r != nil {
		r.Header, s.unconfirmed, s.control = header(s.applied), nil, append(s.control, r)
		return
	}
	switch r := pop(&s.inbox); {
	case r.GetCreateRequest() != nil:
		s.create(r.GetCreateRequest())
	case r.GetCancelRequest() != nil:
		if id := r.GetCancelRequest().WatchId; !s.watcher(id).cancelled {
			s.watcher(id).cancelled = true
			s.control = append(s.control, &pb.WatchResponse{Header: header(s.applied), WatchId: id, Canceled: true})
		}
	case r.GetProgressRequest() != nil:
		s.answerProgress()
	}
}

func (s *server) create(r *pb.WatchCreateRequest) {
	reply := &pb.WatchResponse{WatchId: r.WatchId, Created: true}
	s.unconfirmed = reply
	if string(r.Key) == string(r.RangeEnd) || s.revoked[string(r.Key)] {
		if reply.Canceled = true; !s.old {
			reply.WatchId = noWatch
		}
		return
	}
	for r.WatchId == 0 && s.watcher(reply.WatchId) != nil {
		reply.WatchId++
	}
	if s.watcher(reply.WatchId) != nil {
		reply.WatchId, reply.Canceled = noWatch, true
		return
	}
	w := &serverWatcher{request: r, id: reply.WatchId, next: r.StartRevision}
	if w.next == 0 {
		w.next = s.applied + 1
	}
	w.synced = w.next > s.applied
	s.watchers = append(s.watchers, w)
}

func (s *server) liveWatchers() (n int) {
	for _, w := range s.watchers {
		if !w.cancelled {
			n++
		}
	}
	return n
}

func (s *server) answerProgress() {
	reply := &pb.WatchResponse{Header: header(s.applied), WatchId: noWatch}
	live := func(w *serverWatcher) bool { return !w.cancelled }
	blocks := func(w *serverWatcher) bool { return live(w) && !s.isCurrent(w) }
	if s.old {
		s.control = append(s.control, reply)
	} else if slices.ContainsFunc(s.watchers, live) && !slices.ContainsFunc(s.watchers, blocks) {
		s.watched = append(s.watched, reply)
	}
}

func (s *server) isCurrent(w *serverWatcher) bool {
	return w.synced && w.request.StartRevision <= s.applied
}

func (s *server) notify() {
	for _, w := range s.watchers {
		if w.request.ProgressNotify && !w.cancelled && s.isCurrent(w) {
			s.watched = append(s.watched, &pb.WatchResponse{Header: header(s.applied), WatchId: w.id})
		}
	}
}

func (s *server) apply() {
	s.applied = min(s.applied+1, s.store.revision)
	for _, w := range s.watchers {
		if w.synced && !w.cancelled {
			s.emit(w, s.applied)
		}
	}
}

// sync sends one batch of history to each watcher that is behind.
func (s *server) sync() {
	for _, w := range s.watchers {
		switch {
		case w.synced || w.cancelled || w.compacted:
		case w.next < s.store.compacted:
			w.compacted = true
			s.watched = append(s.watched, &pb.WatchResponse{Header: header(0), WatchId: w.id, Canceled: true, CompactRevision: s.store.compacted})
		case w.next == s.store.compacted && w.next == w.request.StartRevision && s.resumed[w.request]:
			w.next++ // The compaction has discarded the deletes and previous values of its own revision.
		default:
			s.emit(w, min(w.next+3, s.applied))
			w.synced = w.next > s.applied
		}
	}
}

func (s *server) emit(w *serverWatcher, through int64) {
	if events := s.store.matching(w.request, w.next, through); len(events) > 0 {
		s.watched = append(s.watched, &pb.WatchResponse{Header: header(s.applied), WatchId: w.id, Events: events})
	}
	w.next = max(w.next, through+1)
}

func (s *server) sendControl() {
	r := pop(&s.control)
	if r == nil {
		return
	}
	s.wire = append(s.wire, r)
	if w := s.watcher(r.WatchId); w != nil {
		s.wire = append(s.wire, w.pending...)
		w.announced, w.pending = !r.Canceled, nil
	}
}

func (s *server) sendWatched() {
	r := pop(&s.watched)
	if r == nil {
		return
	}
	if r.WatchId != noWatch {
		w := s.watcher(r.WatchId)
		if !w.announced {
			w.pending = append(w.pending, r)
			return
		}
		for w.request.Fragment && len(r.Events) > 1 {
			s.wire = append(s.wire, &pb.WatchResponse{Header: r.Header, WatchId: r.WatchId, Fragment: true, Events: []*mvccpb.Event{pop(&r.Events)}})
		}
	}
	s.wire = append(s.wire, r)
}
