package resume

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// exchange sends requests without waiting, as clients other than clientv3 may, and describes the responses.
func (w *world) exchange(requests ...*pb.WatchRequest) string {
	for _, r := range requests {
		w.session.OnRequest(w.now, r)
	}
	for slices.ContainsFunc(w.paths, (*path).isBusy) {
		for _, p := range w.paths {
			for _, step := range p.steps() {
				step()
			}
		}
	}
	var words []string
	for r, ok := w.session.TakeResponse(); ok; r, ok = w.session.TakeResponse() {
		switch {
		case r.Kind == Confirmation:
		case r.Created && r.Canceled:
			words = append(words, "refused")
		case r.Created:
			words = append(words, fmt.Sprint("created ", r.WatchId))
		case r.Canceled:
			words = append(words, fmt.Sprint("cancelled ", r.WatchId))
		default:
			words = append(words, fmt.Sprintf("%d for %d at %d%s", len(r.Events), r.WatchId, r.Header.Revision, map[bool]string{true: "..."}[r.Fragment]))
		}
	}
	return strings.Join(words, ", ")
}

func create(r *pb.WatchCreateRequest) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}
}

func createWithID(key string, id int64) *pb.WatchRequest {
	return create(&pb.WatchCreateRequest{Key: []byte(key), WatchId: id})
}

func TestClientChoosesWatchIDs(t *testing.T) {
	w := newWorld()
	cancel := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: 9}}}
	got := w.exchange(createWithID("k", 1), createWithID("x", 0), createWithID("x", 0), createWithID("x", 1), createWithID("x", 9), cancel)
	if want := "created 1, created 0, created 2, refused, created 9, cancelled 9"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	p := w.failOver(0)
	w.store.write(mvccpb.Event_PUT, "k")
	if got := w.exchange(); got != "1 for 1 at 2" || p.liveWatchers() != 3 {
		t.Errorf("after a failover: %q and %d watchers", got, p.liveWatchers())
	}
}

func TestAnswersKeepTheirOrderWhileARefusalIsHeld(t *testing.T) {
	w := newWorld()
	first := w.paths[0]
	first.HoldRejections(true)
	w.revoked["a"] = true
	early := w.exchange(createWithID("a", 1), createWithID("b", 2))
	w.revoked["a"] = false
	w.open(0)
	first.HoldRejections(false)
	if got := w.exchange(); early != "" || got != "created 1, created 2" {
		t.Errorf("got %q and then %q", early, got)
	}
}

func TestReplayIsSplitForAClientWithALimit(t *testing.T) {
	for fragment, want := range map[bool]string{
		false: "3 for 0 at 2, 1 for 0 at 3, 1 for 0 at 4",
		true:  "2 for 0 at 2..., 1 for 0 at 2, 1 for 0 at 3, 1 for 0 at 4",
	} {
		w := newWorld()
		w.session.SplitResponses(PartSizes{Revisions: 2*eventOverhead + 10, Fragments: 2*eventOverhead + 10})
		w.exchange(create(&pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("z"), Fragment: fragment}))
		for _, keys := range [][]string{{"a", "b", "c"}, {"a"}, {"a"}} {
			w.store.write(mvccpb.Event_PUT, keys...)
		}
		w.failOver(0)
		if got := w.exchange(); got != want {
			t.Errorf("fragments %t: got %q, want %q", fragment, got, want)
		}
	}
}

// A client that takes one response and then watches again would otherwise need a new watch for every revision.
func TestHistoryThatTheClientHasAskedForIsSplitOnlyBySize(t *testing.T) {
	for _, tt := range []struct {
		eventsPerPart int
		fragment      bool
		want          string
	}{
		{6, false, "6 for 0 at 5"},
		{4, false, "4 for 0 at 3, 2 for 0 at 5"},
		{2, false, "1 for 0 at 2, 3 for 0 at 3, 2 for 0 at 5"},
		{2, true, "1 for 0 at 2, 2 for 0 at 3..., 2 for 0 at 4, 1 for 0 at 5"},
	} {
		w := newWorld()
		for _, keys := range [][]string{{"a"}, {"a", "b", "c"}, {"a"}, {"a"}} {
			w.store.write(mvccpb.Event_PUT, keys...)
			w.paths[0].apply()
		}
		size := tt.eventsPerPart * eventSize(w.store.events[0])
		w.session.SplitResponses(PartSizes{Revisions: size, Fragments: size})
		got := w.exchange(create(&pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("z"), StartRevision: 2, Fragment: tt.fragment}))
		if want := "created 0, " + tt.want; got != want {
			t.Errorf("%d events per part, fragments %t: got %q, want %q", tt.eventsPerPart, tt.fragment, got, want)
		}
	}
}

func TestRefusalsOfAnOldMemberSilenceNoWatch(t *testing.T) {
	w := newWorld()
	w.paths[0].old, w.revoked["r"] = true, true
	w.exchange(createWithID("k", 0))
	w.exchange(createWithID("x", 0), createWithID("x", 0)) // These cause the probe.
	w.exchange(createWithID("r", 9))
	w.store.write(mvccpb.Event_PUT, "k")
	if got := w.exchange(); got != "1 for 0 at 2" {
		t.Errorf("got %q, want the event of the first watch", got)
	}
}

func TestLaggingMemberDoesNotTakeTheClientBackInTime(t *testing.T) {
	w := newWorld()
	lagging := w.paths[0]
	w.store.write(mvccpb.Event_PUT, "k")
	w.session.NotBefore(w.store.revision)
	watch, history := w.client.watch(keyWatch(0)), w.client.watch(keyWatch(1))
	for range 10 {
		for _, step := range []func(){lagging.transmit, lagging.receive, lagging.sendControl, lagging.arrive, w.deliver} {
			step()
		}
	}
	if w.put("k"); watch.first != 3 || !slices.Equal(watch.revisions, []int64{3}) || len(history.events) != 2 {
		t.Errorf("got %+v and %+v, want the new watch to begin at 3, and the other to have both events", watch, history)
	}

	w.store.write(mvccpb.Event_PUT, "x")
	w.session.NotBefore(w.store.revision)
	w.client.requestProgress()
	for _, step := range []func(){lagging.transmit, lagging.receive, lagging.sendWatched, lagging.arrive} {
		step()
	}
	w.settle()
	w.tick()
	if w.settle(); !slices.Equal(watch.progress, []int64{4}) {
		t.Errorf("got the progress replies %v, want only one, at 4", watch.progress)
	}
}

func TestRevisionOfAnotherClusterHidesNoEvent(t *testing.T) {
	w := newWorld()
	w.session.NotBefore(1000)
	watch := w.client.watch(keyWatch(0))
	w.settle()
	w.client.requestProgress()
	for range 3 * maxProgressRetries {
		w.settle()
		w.tick()
	}
	if w.put("k"); len(watch.events) != 1 || len(watch.progress) > maxProgressRetries+1 {
		t.Errorf("got the events %v and %d progress replies, want the event and no endless replies", watch.events, len(watch.progress))
	}
}

func TestProgressReplyIsNotOlderThanTheCreationOfAWatch(t *testing.T) {
	w := newWorld()
	lagging := w.paths[0]
	w.store.write(mvccpb.Event_PUT, "x")
	w.session.NotBefore(w.store.revision)
	watch := w.client.watch(keyWatch(0))
	w.client.requestProgress()
	for range 10 {
		for _, step := range []func(){lagging.transmit, lagging.receive, lagging.sendControl, lagging.sendWatched, lagging.arrive, w.deliver} {
			step()
		}
	}
	if len(watch.progress) > 0 {
		t.Errorf("the watch was created at 2, and got the replies %v", watch.progress)
	}
}

// The client has seen revision 9. In each case something shows that revision, but the watch's member has not reached it.
func TestOnlyItsOwnMemberLetsAWatchSkipRevisions(t *testing.T) {
	for name, tt := range map[string]struct{ created, read *pb.ResponseHeader }{
		"another cluster answers the read": {header(1), &pb.ResponseHeader{ClusterId: 2, MemberId: 1, Revision: 9}},
		"grpc-proxy makes up the header":   {&pb.ResponseHeader{Revision: 9}, nil},
	} {
		w := newWorld()
		p := w.paths[0]
		w.session.NotBefore(9)
		w.session.OnRequest(w.now, createWithID("k", 0))
		p.TakeRequests()
		created := &pb.WatchResponse{Header: tt.created, Created: true}
		p.TakeCatchUpRead(created)
		p.OnCatchUpRead(created, &pb.RangeResponse{Header: tt.read})
		p.OnResponse(created)
		w.store.write(mvccpb.Event_PUT, "k")
		p.OnResponse(&pb.WatchResponse{Header: header(2), Events: w.store.events})
		w.session.TakeResponse()
		if r, _ := w.session.TakeResponse(); len(r.GetEvents()) != 1 {
			t.Errorf("%s: the event of revision 2 is lost", name)
		}
	}
}

// kine names no member in its headers, and ignores a request that has an ID.
func TestServerThatIsNotEtcdChoosesAllWatchIDs(t *testing.T) {
	w := newWorld()
	p := w.paths[0]
	for id := range int64(3) {
		w.session.OnRequest(w.now, createWithID("k", 0))
		if requests := p.TakeRequests(); len(requests) != 1 || requests[0].GetCreateRequest().GetWatchId() != 0 {
			t.Fatalf("sent %v, want one request without an ID", requests)
		}
		p.OnResponse(&pb.WatchResponse{Header: &pb.ResponseHeader{Revision: 1}, WatchId: id + 1, Created: true})
	}
}

func cancelOf(id int64) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}}}
}

func TestRequestsWaitForTheCreationsBeforeThem(t *testing.T) {
	progress := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
	w := newWorld()
	for _, r := range []*pb.WatchRequest{createWithID("a", 0), createWithID("b", 0), cancelOf(1), progress} {
		w.session.OnRequest(w.now, r)
	}
	if backlog := w.session.Backlog(); backlog != 4 {
		t.Errorf("the backlog is %d, want 4: two watches, and two requests that wait", backlog)
	}
	if got, want := w.exchange(), "created 0, created 1, cancelled 1, 0 for -1 at 1"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if backlog := w.session.Backlog(); backlog != 0 {
		t.Errorf("a backlog of %d remains", backlog)
	}
}

// The creation may wait for long, for a member or for a token.
func TestCancellationOfAKnownWatchWaitsForNoCreation(t *testing.T) {
	w := newWorld()
	w.exchange(createWithID("a", 0))
	if got, want := w.exchange(createWithID("b", 0), cancelOf(0)), "cancelled 0, created 1"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
