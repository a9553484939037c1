package resume

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// noWatch is the watch ID of responses that belong to no single watch.
const noWatch = -1

// watch is one watch of the client, independent of the streams that carry it.
type watch struct {
	request      *pb.WatchCreateRequest // The client's request, which is never changed.
	heldRequests []heldRequest          // The client's later requests that are held until this watch is announced.
	clientID     int64                  // The ID under which the client knows the watch. It is noWatch until it is announced.
	ended        bool                   // It was canceled or has failed, and must not be created again.
	confirmed    bool                   // See ConfirmWatches.

	resumedByClient bool // It probably continues a watch whose stream we have ended, see Session.followsInterruption.

	// next is the revision from which the client still needs events, or zero if that is unknown. The invariant of this
	// package is that the client has been given every event of the watch below that revision.
	next      int64
	lastEvent int64 // The revision of the latest event that the client has been given, or zero.
	// lastNotified is the revision of the latest progress notification that the client has asked for and got, or zero.
	lastNotified int64
	began        int64 // What start returned when the watch was announced.
	notBefore    int64 // The value of Session.NotBefore at the request, if that has no start revision. Otherwise zero.
	// earliestStart is the revision below which events are dropped on every stream. It lies after what the client had seen
	// before it created the watch, and not before the start of a subscription whose progress the client may have been told.
	earliestStart int64
	rewoundFrom   int64 // What start returned before Session.Rewind, or zero.
}

type heldRequest struct {
	request *pb.WatchRequest
	arrived time.Time
}

// newWatch returns the watch for a create request. seen is the newest revision that the client may have seen, or zero.
func newWatch(request *pb.WatchCreateRequest, seen int64) *watch {
	w := &watch{request: request, clientID: noWatch}
	if request.GetStartRevision() == 0 {
		w.notBefore = seen
	}
	return w
}

// chosenID returns the watch ID that the client has requested, or zero. It is never sent to a member, which gets IDs of our
// choice.
func (w *watch) chosenID() int64 { return w.request.GetWatchId() }

// announced reports whether the client has been given the creation response of the watch.
func (w *watch) announced() bool { return w.clientID != noWatch }

// isNew reports whether the client is waiting for the creation response of the watch.
func (w *watch) isNew() bool { return !w.announced() && w.request != proxyProbe }

// start returns the revision from which to recreate the watch. That is the last complete one rather than the next: a watch
// that is complete through 100 is created from 100, and the events of 100 are dropped.
//
// A watch that begins exactly at the compaction revision therefore ends as compacted, if its connection breaks before any
// event or progress response.
//
// There are two reasons for that start. If the cluster is compacted at 101, etcd would accept a watch from 101, although it has discarded
// the previous values of that revision, and in older releases its deletes. And if the cluster is still at 100, etcd would
// ignore progress requests because the watch starts in the future. The result is at least 1, which has no events.
func (w *watch) start() int64 { return max(w.next-1, 1) }

// completeThrough records that the client has every event of the watch up to a revision.
func (w *watch) completeThrough(revision int64) {
	if revision > 0 { // grpc-proxy creates some headers itself, without a revision.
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

// accept takes events from any stream, and returns those that the client has not had yet. This is what makes each event
// arrive only once.
func (w *watch) accept(events []*mvccpb.Event, dropBelow int64) []*mvccpb.Event {
	for len(events) > 0 && events[0].GetKv().GetModRevision() < max(dropBelow, w.earliestStart, w.lastEvent+1) {
		events = events[1:]
	}
	if len(events) > 0 {
		// The revision in the header would be wrong here: etcd sends history in batches, each under its current revision.
		w.lastEvent = events[len(events)-1].GetKv().GetModRevision()
		w.next = w.lastEvent + 1 // This can decrease it, see leavesGap.
	}
	return events
}
