package resume

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// eventOverhead is more than an event with its previous value needs besides keys and values.
const eventOverhead = 128

// LimitResponses has responses of more than about maxSize bytes split. It is for a client at the other
// end of a network, whose limit on the size of a message a replay could exceed.
func (s *Session) LimitResponses(maxSize int) { s.maxSize = maxSize }

// respondInParts sends fragments if the watch has asked for them, and otherwise whole revisions.
func (s *Session) respondInParts(w *watch, r *pb.WatchResponse) {
	fragments := w.request.GetFragment()
	for s.maxSize > 0 {
		n := fitting(r.GetEvents(), s.maxSize, fragments)
		if n == len(r.GetEvents()) {
			break
		}
		part := &pb.WatchResponse{Header: proto.CloneOf(r.GetHeader()), WatchId: r.GetWatchId(), Events: r.Events[:n:n], Fragment: fragments}
		if !fragments && part.Header != nil {
			part.Header.Revision = revisionOf(part.Events[n-1]) // Some clients resume from the header.
		}
		s.respond(Plain, part)
		r.Events = r.Events[n:]
	}
	s.respond(Plain, r)
}

// fitting returns how many events go into the first part, which is empty only if there are none.
func fitting(events []*mvccpb.Event, maxSize int, splitsRevisions bool) (n int) {
	size := 0
	for i, e := range events {
		if i > 0 && (splitsRevisions || revisionOf(e) != revisionOf(events[i-1])) {
			n = i
		}
		size += eventOverhead + 2*len(e.GetKv().GetKey()) + len(e.GetKv().GetValue()) + len(e.GetPrevKv().GetValue())
		if size > maxSize && n > 0 {
			return n
		}
	}
	return len(events)
}

func revisionOf(e *mvccpb.Event) int64 { return e.GetKv().GetModRevision() }
