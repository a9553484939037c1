package resume

import pb "go.etcd.io/etcd/api/v3/etcdserverpb"

func (s *Session) enqueue(w *watch) {
	w.serverID = noWatch
	s.stream.queue = append(s.stream.queue, w)
	if len(s.stream.queue) == 1 {
		s.createNext()
	}
}

func (s *Session) createNext() {
	if len(s.stream.queue) == 0 {
		return
	}
	w := s.stream.queue[0]
	w.dropBelow, w.requestsBefore = w.next, s.stream.progress.requests
	s.send(w.createRequest())
}

// RetryCreate sends the current create request again. It is for a caller that has kept the
// member's refusal from [Session.OnResponse].
func (s *Session) RetryCreate() { s.createNext() }

// onCreated handles the answer to the head of the queue.
func (s *Session) onCreated(r *pb.WatchResponse) Verdict {
	if len(s.stream.queue) == 0 {
		return Hide
	}
	w := s.stream.queue[0]
	s.stream.queue[0], s.stream.queue = nil, s.stream.queue[1:]
	s.createNext()

	refused := r.GetCanceled() || r.GetWatchId() == noWatch
	switch {
	case w.request == proxyProbe:
		s.onProxyProbe(r)
		return Hide
	case refused && w.announced():
		return Abandon // clientv3 reports the reason only for a create request of its own.
	case refused:
		r.WatchId = noWatch // Old members answer with ID 0, which may be another watch of the client.
		return Deliver
	}
	w.serverID, w.createdAt = r.GetWatchId(), r.GetHeader().GetRevision()
	s.stream.active[w.serverID] = w
	if !w.announced() {
		s.announce(w)
		r.WatchId = w.clientID
		return Deliver
	}
	w.recreatedAt, s.stream.progress.replayed = w.createdAt, true
	if w.ended {
		s.cancel(w.clientID)
	}
	return Hide
}

// announce gives a new watch its client ID and its first resume revision.
func (s *Session) announce(w *watch) {
	w.clientID = s.nextID
	s.nextID++
	s.watches[w.clientID] = w
	if w.next = w.request.GetStartRevision(); w.next == 0 {
		w.completeThrough(w.createdAt) // A watch without a revision begins after its creation.
	}
}

// cancel ends a watch. One that is still being recreated is cancelled when its server ID is known.
func (s *Session) cancel(clientID int64) {
	w := s.watches[clientID]
	if w == nil {
		return
	}
	w.ended = true
	if w.serverID != noWatch {
		request := &pb.WatchCancelRequest{WatchId: w.serverID}
		s.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: request}})
	}
}
