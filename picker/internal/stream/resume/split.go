package resume

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// eventOverhead is an upper bound for the encoded size of an event with its previous value, apart from keys and values.
const eventOverhead = 128

// minBacklogToJoin is how many unread responses show that a client has fallen behind. One that keeps up gets each revision
// as etcd has sent it.
const minBacklogToJoin = 8

// PartSizes are the approximate sizes at which a response is split. The zero value splits none.
type PartSizes struct {
	Revisions int // A larger response is split between its revisions.
	Backlog   int // It replaces Revisions for a watch that [subscription.hasMoved], and limits [Session.joinToBacklog].
	Fragments int // A larger revision is split if its watch has asked for fragments.
}

// SplitResponses is for the clients of the gateway, whose limit on the message size we cannot lift.
func (s *Session) SplitResponses(sizes PartSizes) { s.partSizes = sizes }

// SetInterruptedAt sets the newest revision that the client had been told on an earlier stream which we have ended, so that
// the client would resume its watches by itself. It is zero if there was no such stream.
func (s *Session) SetInterruptedAt(revision int64) { s.interruptedAt = revision }

// followsInterruption reports whether a new watch starts where a watch of such a stream can have stopped.
func (s *Session) followsInterruption(r *pb.WatchCreateRequest) bool {
	return s.interruptedAt > 0 && r.GetStartRevision() > 0 && r.GetStartRevision() <= s.interruptedAt+1
}

// hasMoved reports whether several revisions in one response can be the result of a move, whether we have resumed
// the watch or have left that to the client. The next member sends up to 1,000 missed revisions at once. On the client's own
// connection they would have come one by one, so its limit may be too small for even two large ones.
//
// History that the client has asked for keeps etcd's batches. Some clients take one response and then watch again, and
// would advance by only a few revisions each time.
func (sub *subscription) hasMoved() bool { return sub.resumed || sub.watch.resumedByClient }

// respondInParts queues a response for the client, split as [Session.SplitResponses] has asked.
func (s *Session) respondInParts(sub *subscription, r *pb.WatchResponse) {
	for s.partSizes != (PartSizes{}) {
		n := s.firstPart(sub, r.GetEvents())
		if n == len(r.GetEvents()) {
			break
		}
		revision := revisionOf(r.Events[n-1])
		part := &pb.WatchResponse{Header: proto.CloneOf(r.GetHeader()), WatchId: r.GetWatchId(), Events: r.Events[:n:n], Fragment: revisionOf(r.Events[n]) == revision}
		if part.Header != nil {
			part.Header.Revision = revision // Some clients resume from the revision in the header, and would skip the other parts.
		}
		s.respond(Plain, part)
		r.Events = r.Events[n:]
	}
	if !s.joinToBacklog(r) {
		s.respond(Plain, r)
	}
}

// joinToBacklog adds the events of a response to the last queued one, if both are small and the client has fallen behind. It
// reports whether it has done so. After a stall, a member sends a burst with one response for each revision. Passed on
// as it is, that has more small frames than Rust's HTTP/2 library tolerates.
func (s *Session) joinToBacklog(r *pb.WatchResponse) bool {
	if len(s.responses) < minBacklogToJoin {
		return false
	}
	last, added := s.responses[len(s.responses)-1], eventsSize(r.GetEvents())
	continues := last.GetWatchId() == r.GetWatchId() && hasWholeRevisions(last.WatchResponse) && hasWholeRevisions(r)
	if !continues || eventsSize(last.GetEvents())+added > s.partSizes.Backlog {
		return false
	}
	last.Header, last.Events = r.GetHeader(), append(last.Events, r.GetEvents()...)
	s.eventBytes += added
	return true
}

func hasWholeRevisions(r *pb.WatchResponse) bool { return len(r.GetEvents()) > 0 && !r.GetFragment() }

// firstPart returns how many events go into the first part, which is empty only if there are none.
func (s *Session) firstPart(sub *subscription, events []*mvccpb.Event) int {
	size, inWholeRevisions, limit := 0, 0, s.partSizes.Revisions
	if sub.hasMoved() {
		limit = s.partSizes.Backlog
	}
	for i, e := range events {
		if i > 0 && revisionOf(e) != revisionOf(events[i-1]) {
			inWholeRevisions = i
		}
		size += eventSize(e)
		switch {
		case inWholeRevisions > 0 && size > limit:
			return inWholeRevisions
		case i > 0 && size > s.partSizes.Fragments && sub.watch.request.GetFragment():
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
