package resume

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// eventOverhead is an upper bound for the encoded size of an event with its previous value, apart from keys and values.
const eventOverhead = 128

// SplitResponses makes the session queue each revision in a response of its own, as etcd does for a watch that has caught
// up. If the watch has asked for fragments, a large revision is further split at about fragmentSize.
//
// It is for the clients of the gateway. After a move, etcd sends up to 1,000 missed revisions in one response, which could
// exceed their limit on the message size.
func (s *Session) SplitResponses(fragmentSize int) { s.fragmentSize = fragmentSize }

// respondInParts queues a response for the client, split as [Session.SplitResponses] has asked.
func (s *Session) respondInParts(w *watch, r *pb.WatchResponse) {
	for s.fragmentSize > 0 {
		n := s.firstPart(w, r.GetEvents())
		if n == len(r.GetEvents()) {
			break
		}
		revision := revisionOf(r.Events[0])
		part := &pb.WatchResponse{Header: proto.CloneOf(r.GetHeader()), WatchId: r.GetWatchId(), Events: r.Events[:n:n], Fragment: revisionOf(r.Events[n]) == revision}
		if part.Header != nil {
			part.Header.Revision = revision // Some clients resume from the revision in the header, and would skip the other parts.
		}
		s.respond(Plain, part)
		r.Events = r.Events[n:]
	}
	s.respond(Plain, r)
}

// firstPart returns how many events go into the first part, which is empty only if there are none.
func (s *Session) firstPart(w *watch, events []*mvccpb.Event) int {
	size := 0
	for i, e := range events {
		size += eventSize(e)
		isFull := w.request.GetFragment() && size > s.fragmentSize
		if i > 0 && (isFull || revisionOf(e) != revisionOf(events[0])) {
			return i
		}
	}
	return len(events)
}

func eventSize(e *mvccpb.Event) int {
	return eventOverhead + 2*len(e.GetKv().GetKey()) + len(e.GetKv().GetValue()) + len(e.GetPrevKv().GetValue())
}

func eventsSize(events []*mvccpb.Event) (size int) {
	for _, e := range events {
		size += eventSize(e)
	}
	return size
}

func revisionOf(e *mvccpb.Event) int64 { return e.GetKv().GetModRevision() }
