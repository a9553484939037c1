package resume

import (
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

func prefixWatch(prefix byte) *pb.WatchCreateRequest {
	return &pb.WatchCreateRequest{Key: []byte{prefix}, RangeEnd: []byte{prefix + 1}}
}

func TestRefusedWatchEndsOnlyWithItsOldStreamAndAlone(t *testing.T) {
	w, permitted := quietWorld()
	revoked := w.client.watch(prefixWatch('r'))
	w.settle()
	w.revoked["r"] = true
	old, replacement := w.paths[0], w.open(0)
	replacement.OnReliableVersion()
	w.store.write(mvccpb.Event_PUT, "k", "r")
	w.settleOn(replacement)
	w.tick()
	if w.settleOn(replacement); len(permitted.events) != 1 || revoked.closed || replacement.Complete() {
		t.Fatalf("in the stall: %+v and %+v, complete: %t; want an event, and a watch that waits", permitted, revoked, replacement.Complete())
	}
	if w.settle(); len(revoked.events) != 1 || len(permitted.events) != 1 {
		t.Fatalf("after it: %v and %v, want one event each", permitted.events, revoked.events)
	}
	w.close(old)
	if w.put("k"); !revoked.refused || len(permitted.events) != 2 {
		t.Errorf("without the old stream: %+v and %+v, want one to continue and one refusal", permitted, revoked)
	}
}

// A partitioned member still answers progress requests.
func TestCompactedWatchIsRecreatedOnceTheOldStreamHasAdvancedIt(t *testing.T) {
	w := newWorld()
	watch := w.client.watch(prefixWatch('k'))
	w.paths[0].OnReliableVersion()
	w.settle()
	w.put("x", "x", "x")
	w.store.compacted = w.store.revision
	old, replacement := w.paths[0], w.open(0)
	w.settleOn(replacement)
	old.RequestProgress(w.now)
	w.settle()
	w.store.write(mvccpb.Event_PUT, "k")
	if w.settleOn(replacement); len(watch.events) != 1 || watch.closed {
		t.Errorf("%+v, want the event from the replacement", watch)
	}
}

func TestNewWatchIsCreatedWhileTheOldMemberStalls(t *testing.T) {
	w, _ := quietWorld()
	replacement := w.open(0)
	watch := w.client.watch(prefixWatch('n'))
	if w.settleOn(replacement); watch.id == noWatch {
		t.Fatal("the watch waits for the old member")
	}
	w.store.write(mvccpb.Event_PUT, "n")
	w.paths[0].apply()
	w.close(replacement)
	if w.settle(); len(watch.events) != 1 {
		t.Errorf("got %v, want the event from before the old member created the watch", watch.events)
	}
}

func TestWatchesAreRecreatedInTwoRoundTrips(t *testing.T) {
	for memberID, want := range map[uint64]int{1: 100, 0: 1} { // grpc-proxy refuses the probe without an ID.
		w := newWorld()
		for range 100 {
			w.client.watch(keyWatch(0))
		}
		w.settle()
		p := w.open(0)
		probe := p.TakeRequests()
		p.OnResponse(&pb.WatchResponse{Header: &pb.ResponseHeader{MemberId: memberID}, WatchId: noWatch, Created: true, Canceled: true})
		if got := len(p.TakeRequests()); len(probe) != 1 || got != want {
			t.Errorf("member ID %d: %d requests and then %d, want 1 and then %d", memberID, len(probe), got, want)
		}
	}
}

func TestWatchThatWasGivenUpDuringItsCreationIsRemoved(t *testing.T) {
	w, _ := quietWorld()
	w.client.close(w.client.watch(keyWatch(0)))
	w.settle()
	p := w.failOver(0)
	if w.settle(); p.liveWatchers() != 1 {
		t.Errorf("the member has %d watchers, want 1", p.liveWatchers())
	}
}

func TestHeldRefusalWaitsForAStreamWithANewToken(t *testing.T) {
	for _, renewed := range []bool{true, false} {
		w, _ := quietWorld()
		w.revoked["n"] = true
		w.paths[0].HoldRejections(true)
		watch := w.client.watch(prefixWatch('n'))
		if w.settle(); renewed {
			w.revoked["n"] = false
			w.open(0)
		}
		w.paths[0].HoldRejections(false)
		if w.settle(); watch.refused == renewed {
			t.Errorf("renewed: %t, but refused: %t", renewed, watch.refused)
		}
	}
}

func TestUnansweredProgressRequestIsAStall(t *testing.T) {
	for name, tt := range map[string]struct {
		start   int64
		answers bool
		want    bool
	}{"silent": {0, false, true}, "answers": {0, true, false}, "a watch in the future": {99, false, false}} {
		w, _ := quietWorld()
		w.client.watch(keyWatch(tt.start))
		w.settle()
		if w.tick(); tt.answers {
			w.settle()
		}
		if w.tick(); w.paths[0].Stalled() != tt.want {
			t.Errorf("%s: stalled is %t", name, !tt.want)
		}
	}
}

// etcd reads the revision of a creation response after it has registered the watch.
func TestEventBelowTheCreationRevisionLeavesNoGap(t *testing.T) {
	for name, secondIsOpen := range map[string]bool{"both create it": true, "the second recreates it": false} {
		w := newWorld()
		for w.store.revision < 10 {
			w.put("x")
		}
		first := w.paths[0]
		if secondIsOpen {
			w.open(0)
		}
		watch := w.client.watch(keyWatch(0))
		first.transmit()
		first.receive()
		for range 2 {
			w.store.write(mvccpb.Event_PUT, "k")
			for _, p := range w.paths {
				p.apply()
			}
		}
		first.receive()
		first.sendControl()
		first.arrive()
		if !secondIsOpen {
			w.open(0)
		}
		w.settleOn(w.paths[1])
		first.sendWatched()
		first.arrive()
		w.store.write(mvccpb.Event_PUT, "k")
		if w.settleOn(w.paths[1]); !slices.Equal(watch.events, w.store.matching(watch.request, 11, 13)) {
			t.Errorf("%s: got %v, want the revisions 11, 12 and 13", name, watch.events)
		}
	}
}

func TestEventBelowTheCreationRevisionDoesNotFollowLaterProgress(t *testing.T) {
	w := newWorld()
	first, second := w.paths[0], w.open(0)
	watch := w.client.watch(&pb.WatchCreateRequest{Key: []byte("k"), ProgressNotify: true})
	first.transmit()
	first.receive()
	w.store.write(mvccpb.Event_PUT, "k")
	for _, step := range []func(){first.apply, second.apply, first.receive, first.sendControl, first.arrive} {
		step()
	}
	w.store.write(mvccpb.Event_PUT, "x")
	w.settleOn(second)
	second.notify()
	w.settleOn(second)
	if w.settle(); !slices.Equal(watch.revisions, []int64{3}) {
		t.Errorf("got the revisions %v, want only the notification", watch.revisions)
	}
}
