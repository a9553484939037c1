package resume

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// noWatch is the watch ID of responses that belong to no single watch.
const noWatch = -1

// watch is one watch of the client.
type watch struct {
	request  *pb.WatchCreateRequest
	clientID int64 // It is noWatch until the client has been told of the creation.
	ended    bool  // It was cancelled or compacted, and must not be recreated.

	// next is the invariant of this package: the client has every event of this watch below that
	// revision. Zero means unknown.
	next int64
	// start is the revision to recreate the watch from: next, or one less. See [watch.skipThrough].
	start     int64
	lastEvent int64

	// These describe the watch on the current stream.
	serverID       int64 // It is noWatch until the member has confirmed the creation.
	createdAt      int64 // The member's revision in that confirmation.
	dropBelow      int64 // The client must not get events below this revision.
	requestsBefore int   // How many progress requests were sent before the create request.
}

// announced reports whether the client knows that the watch exists.
func (w *watch) announced() bool { return w.clientID != noWatch }

// deliveredThrough records a response that moves clientv3's own resume revision as well.
func (w *watch) deliveredThrough(revision int64) {
	w.start, w.next = revision+1, revision+1
}

// skipThrough records that the watch is complete through a revision that clientv3 has not seen. The
// watch restarts at that revision and not after it, because etcd ignores progress requests, also
// the application's, while a watch starts in the future.
func (w *watch) skipThrough(revision int64) {
	if revision >= w.next {
		w.start, w.next = revision, revision+1
	}
}

// createRequest returns the request that creates or recreates the watch, given the newest known revision.
func (w *watch) createRequest(head int64) *pb.WatchRequest {
	request := w.request
	if w.announced() {
		request = proto.CloneOf(request)
		request.StartRevision = w.start
		if w.start == head+1 {
			request.StartRevision = head // As in skipThrough, it must not start in the future.
		}
	}
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: request}}
}

// accept records events and returns those that the client must get.
func (w *watch) accept(events []*mvccpb.Event) []*mvccpb.Event {
	for len(events) > 0 && events[0].GetKv().GetModRevision() < w.dropBelow {
		events = events[1:]
	}
	if len(events) > 0 {
		// The header's revision proves nothing: etcd sends history in batches under its current one.
		w.lastEvent = events[len(events)-1].GetKv().GetModRevision()
		w.deliveredThrough(w.lastEvent)
	}
	return events
}
