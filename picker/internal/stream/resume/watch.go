package resume

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// noWatch is the watch ID of responses that belong to no single watch.
const noWatch = -1

// watch is one watch of the client.
type watch struct {
	request      *pb.WatchCreateRequest
	heldRequests []heldRequest // They came after the request, and wait for its answer.
	clientID     int64         // It is noWatch until the client has been told of the creation.
	ended        bool          // It was cancelled or has failed, and must not be recreated.
	confirmed    bool          // See ConfirmWatches.

	// next is the invariant of this package: the client has every event of this watch below that
	// revision. Zero means unknown.
	next      int64
	lastEvent int64
	began     int64 // Its start when it was announced.
	notBefore int64 // What the client had seen when it asked for a watch without a revision, or zero.
	// first is where the watch begins at the earliest: after what the client had seen, or where a stream began that has
	// reported progress.
	earliestStart int64
}

type heldRequest struct {
	request *pb.WatchRequest
	arrived time.Time
}

// newWatch takes the revision that the client may have seen, or zero.
func newWatch(request *pb.WatchCreateRequest, seen int64) *watch {
	w := &watch{request: request, clientID: noWatch}
	if request.GetStartRevision() == 0 {
		w.notBefore = seen
	}
	return w
}

// chosenID is the ID that the client has asked for, or zero. Members never see it.
func (w *watch) chosenID() int64 { return w.request.GetWatchId() }

// announced reports whether the client knows that the watch exists.
func (w *watch) announced() bool { return w.clientID != noWatch }

// isNew reports whether the client waits for the creation of the watch.
func (w *watch) isNew() bool { return !w.announced() && w.request != proxyProbe }

// start is the revision to recreate the watch from: the last complete one, whose events are dropped.
// etcd accepts a watch that starts at the compaction revision, although it has discarded the previous
// values of that revision, and in older releases its deletes. It also ignores progress requests while a
// watch starts in the future. Revision 1 has no events.
func (w *watch) start() int64 { return max(w.next-1, 1) }

// completeThrough records that the client has every event of the watch up to a revision.
func (w *watch) completeThrough(revision int64) {
	if revision > 0 { // grpc-proxy makes up headers without one.
		w.next = max(w.next, revision+1)
	}
}

// createRequest returns the request that creates or recreates the watch.
func (w *watch) createRequest(serverID int64) *pb.WatchCreateRequest {
	request := proto.CloneOf(w.request)
	request.WatchId = serverID
	if w.announced() {
		request.StartRevision = w.start()
	}
	return request
}

// accept records events and returns those that the client must get: no earlier or faster stream has had them.
func (w *watch) accept(events []*mvccpb.Event, dropBelow int64) []*mvccpb.Event {
	for len(events) > 0 && events[0].GetKv().GetModRevision() < max(dropBelow, w.earliestStart, w.lastEvent+1) {
		events = events[1:]
	}
	if len(events) > 0 {
		// The header's revision proves nothing: etcd sends history in batches under its current one.
		w.lastEvent = events[len(events)-1].GetKv().GetModRevision()
		w.next = w.lastEvent + 1 // This can lower it, see leavesGap.
	}
	return events
}
