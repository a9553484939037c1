package resume

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// client models one watch stream of clientv3, after its watch.go.
type client struct {
	send     func(*pb.WatchRequest)
	all      []*clientWatch
	resuming []*clientWatch
	byID     map[int64]*clientWatch
	partial  []*mvccpb.Event

	asked bool // The application has called RequestProgress.
}

type clientWatch struct {
	request  *pb.WatchCreateRequest
	id       int64
	revision int64 // clientv3 would resume from here.

	first                      int64 // The application expects every event from this revision on.
	events                     []*mvccpb.Event
	progress                   []int64
	revisions                  []int64 // Of the events and notifications, in the order of their arrival.
	closed, compacted, refused bool
}

func (c *client) watch(r *pb.WatchCreateRequest) *clientWatch {
	w := &clientWatch{request: r, id: noWatch, revision: r.StartRevision, first: r.StartRevision}
	c.all, c.resuming = append(c.all, w), append(c.resuming, w)
	if len(c.resuming) == 1 {
		c.createNext()
	}
	return w
}

func (c *client) createNext() {
	c.resuming = slices.DeleteFunc(c.resuming, func(w *clientWatch) bool { return w.closed })
	if len(c.resuming) > 0 {
		r := proto.CloneOf(c.resuming[0].request)
		r.StartRevision = c.resuming[0].revision
		c.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}})
	}
}

func (c *client) close(w *clientWatch) {
	if !w.closed && w.id != noWatch {
		delete(c.byID, w.id)
		c.cancel(w.id)
	}
	w.closed = true
}

func (c *client) cancel(id int64) {
	c.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}}})
}

func (c *client) requestProgress() {
	c.asked = true
	c.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}})
}

// reconnect is what clientv3 does when it is told that its stream broke.
func (c *client) reconnect() {
	for _, w := range c.all {
		if !w.closed && w.id != noWatch {
			// clientv3 itself repeats the revision at which a watch without one was created.
			w.id, w.first = noWatch, min(w.first, w.revision)
			c.resuming = append(c.resuming, w)
		}
	}
	clear(c.byID)
	c.createNext()
}

// take stands for the delivery of a response, which for some kinds is that of package compat.
func (c *client) take(r Response) {
	switch w := c.byID[r.WatchId]; {
	case r.Kind == Plain:
		c.receive(r.WatchResponse)
	case w == nil:
		c.cancel(r.WatchId)
	case r.Kind == Rejection:
		w.refused = true
		c.close(w)
	}
}

func (c *client) receive(r *pb.WatchResponse) {
	switch w := c.byID[r.WatchId]; {
	case r.Created:
		c.created(r)
	case r.WatchId == noWatch:
		for _, w := range c.byID {
			w.notified(r)
		}
	case r.Canceled && r.CompactRevision == 0:
		delete(c.byID, r.WatchId)
	case r.Fragment:
		c.partial = append(c.partial, r.Events...)
		return
	case w == nil:
		c.cancel(r.WatchId)
	case r.Canceled:
		w.compacted = true
		c.close(w)
	case len(r.Events) == 0:
		w.notified(r)
	default:
		if len(w.events) == 0 && w.request.StartRevision == 0 { // It can be older than the creation response.
			w.first = min(w.first, slices.Concat(c.partial, r.Events)[0].Kv.ModRevision)
		}
		w.events = slices.Concat(w.events, c.partial, r.Events)
		w.revision = r.Events[len(r.Events)-1].Kv.ModRevision + 1
		w.revisions = append(w.revisions, w.revision-1)
	}
	c.partial = nil
}

func (c *client) created(r *pb.WatchResponse) {
	if w := pop(&c.resuming); r.Canceled {
		w.closed, w.refused = true, true
	} else if !w.closed {
		w.id, c.byID[r.WatchId] = r.WatchId, w
		if w.revision == 0 {
			w.revision, w.first = r.Header.Revision, r.Header.Revision+1
		}
	}
	c.createNext()
}

func (w *clientWatch) notified(r *pb.WatchResponse) {
	w.revision, w.progress = r.Header.Revision+1, append(w.progress, r.Header.Revision)
	w.revisions = append(w.revisions, r.Header.Revision)
}
