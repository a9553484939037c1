package resume

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// eventsAt returns a response with one event for each revision, under the header of the last.
func eventsAt(watchID int64, revisions ...int64) *pb.WatchResponse {
	r := &pb.WatchResponse{WatchId: watchID, Header: header(revisions[len(revisions)-1])}
	for _, revision := range revisions {
		r.Events = append(r.Events, &mvccpb.Event{Kv: &mvccpb.KeyValue{ModRevision: revision}})
	}
	return r
}

func TestOnlyWholeRevisionsOfOneWatchAreJoined(t *testing.T) {
	fragment := eventsAt(1, 5)
	fragment.Fragment = true
	for name, tt := range map[string]struct {
		last, next *pb.WatchResponse
		want       string
	}{
		"under the newer header":  {eventsAt(1, 5), eventsAt(1, 6), "2 for 1 at 6"},
		"another watch":           {eventsAt(1, 5), eventsAt(2, 6), "1 for 1 at 5, 1 for 2 at 6"},
		"after a fragment":        {fragment, eventsAt(1, 5), "1 for 1 at 5..., 1 for 1 at 5"},
		"after the creation":      {&pb.WatchResponse{WatchId: 1, Created: true}, eventsAt(1, 6), "created 1, 1 for 1 at 6"},
		"a progress notification": {eventsAt(1, 5), &pb.WatchResponse{WatchId: 1, Header: header(6)}, "1 for 1 at 5, 0 for 1 at 6"},
	} {
		w := newWorld()
		w.session.SplitResponses(PartSizes{Revisions: 1000, Backlog: 1000, Fragments: 1000})
		for range minBacklogToJoin {
			w.session.respond(Confirmation, &pb.WatchResponse{})
		}
		w.session.respond(Plain, tt.last)
		w.session.respondInParts(&subscription{watch: &watch{}}, tt.next)
		if got := w.exchange(); got != tt.want || w.session.UndeliveredBytes() != 0 {
			t.Errorf("%s: got %q with %d bytes left, want %q", name, got, w.session.UndeliveredBytes(), tt.want)
		}
	}
}

func TestEventAboveEveryLimitIsSentAlone(t *testing.T) {
	w := newWorld()
	w.session.SplitResponses(PartSizes{Revisions: 1, Backlog: 1, Fragments: 1})
	w.session.respondInParts(&subscription{watch: newWatch(&pb.WatchCreateRequest{Fragment: true}, 0)}, eventsAt(1, 5, 5))
	if got, want := w.exchange(), "1 for 1 at 5..., 1 for 1 at 5"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestHistoryIsSplitOnlyForAWatchThatWeHaveInterrupted(t *testing.T) {
	for _, tt := range []struct {
		interruptedAt, start int64
		isSplit              bool
	}{{4, 5, true}, {3, 5, false}, {4, 0, false}, {0, 1, false}} {
		w := newWorld()
		w.session.SplitResponses(PartSizes{Revisions: 1000, Backlog: 1, Fragments: 1000})
		w.session.SetInterruptedAt(tt.interruptedAt)
		w.exchange(create(keyWatch(tt.start)))
		w.paths[0].OnResponse(eventsAt(0, 5, 6))
		if got := w.exchange(); strings.Contains(got, ",") != tt.isSplit {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}
