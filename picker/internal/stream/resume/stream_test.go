package resume

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// These tests give a stream responses that the model of etcd makes rarely or never.

// answerCreation takes the stream's requests, and accepts the oldest watch under the ID zero.
func (p *path) answerCreation(h *pb.ResponseHeader) {
	p.TakeRequests()
	p.OnResponse(&pb.WatchResponse{Header: h, Created: true})
}

func TestBorrowedTokenMovesWatchesButCreatesNone(t *testing.T) {
	w, allowed := quietWorld()
	p := w.failOver(0)
	p.RejectNewWatches("invalid auth token")
	p.OnReliableVersion()
	added := w.client.watch(keyWatch(0))
	w.settle()
	if w.put("k"); len(allowed.events) != 1 || !added.refused || !p.peer.isTrusted() {
		t.Errorf("got %+v and %+v at the peer %+v, want an event, a refusal and a probed member", allowed, added, p.peer)
	}
}

func TestWatchIsResumedOnlyFromAKnownRevisionOfAKnownCluster(t *testing.T) {
	for name, created := range map[string]*pb.ResponseHeader{"no revision": {ClusterId: 1}, "no cluster": {Revision: 5}, "no header": nil} {
		w := newWorld()
		w.client.watch(keyWatch(0))
		if w.paths[0].answerCreation(created); w.session.Resumable() {
			t.Errorf("%s: the session is resumable", name)
		}
	}
}

func TestReplayIsThatOfTheOldestLiveWatch(t *testing.T) {
	s := NewSession()
	s.history.revision = 1000
	for next := range int64(500) {
		s.watches[next] = &watch{next: next, ended: next <= 100}
	}
	if got := s.Replay(); got != 900 {
		t.Errorf("the replay has %d revisions, want 900", got)
	}
}

func TestKeyReadCountsOnlyInTheHistoryOfItsWatch(t *testing.T) {
	for name, tt := range map[string]struct {
		header   *pb.ResponseHeader
		survives bool
	}{
		"the same cluster":          {header(9), true},
		"a member with an old term": {&pb.ResponseHeader{ClusterId: 1, RaftTerm: 2, Revision: 9}, true},
		"another cluster":           {&pb.ResponseHeader{ClusterId: 2, RaftTerm: 5, Revision: 9}, false},
	} {
		w, _ := quietWorld()
		w.store.revision, w.store.compacted = 9, 9
		p := w.failOver(0)
		w.exchange()
		p.OnKeyRead(p.TakeKeyReads()[0], &pb.RangeResponse{Header: tt.header, Kvs: []*mvccpb.KeyValue{{ModRevision: 2}}}, true)
		if w.session.HasWatches() != tt.survives {
			t.Errorf("%s: the watch survives: %t", name, !tt.survives)
		}
	}
}

func TestEverySignOfAFailureEndsTheWatch(t *testing.T) {
	for _, failure := range []*pb.WatchResponse{{Canceled: true}, {CompactRevision: 5}, {Created: true, WatchId: noWatch}} {
		w := newWorld()
		w.client.watch(prefixWatch('k'))
		if w.paths[0].TakeRequests(); !failure.Created {
			w.paths[0].answerCreation(header(1))
		}
		failure.Header = header(9)
		if w.paths[0].OnResponse(failure); w.session.HasWatches() {
			t.Errorf("the watch goes on after %v", failure)
		}
	}
}

func TestCreationResponseWithoutARequestIsIgnored(t *testing.T) {
	w, _ := quietWorld()
	w.paths[0].wire = append(w.paths[0].wire, &pb.WatchResponse{Header: header(5), Created: true})
	if got := w.exchange(); got != "" {
		t.Errorf("got %q", got)
	}
}

func TestLaggingMemberAddsNoEventFromBeforeTheCreation(t *testing.T) {
	w := newWorld()
	first, lagging := w.paths[0], w.open(0)
	w.client.watch(keyWatch(0))
	lagging.TakeRequests()
	first.answerCreation(header(5))
	lagging.answerCreation(header(3))
	lagging.OnResponse(eventsAt(0, 4, 6))
	if got, want := w.exchange(), "created 0, 1 for 0 at 6"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A client whose progress request were answered sooner would resume beyond events that it has not had.
func TestStreamIsCompleteOnlyWhenItsReplayHasEnded(t *testing.T) {
	w, _ := quietWorld()
	p := w.open(0)
	expectAfterTicks := func(when string, ticks int, want bool) {
		for range ticks {
			p.Tick(w.now, 0)
		}
		if p.Complete() != want {
			t.Errorf("%s, the stream is complete: %t", when, !want)
		}
	}
	expectAfterTicks("before the request", 10, false)
	p.answerCreation(header(9))
	expectAfterTicks("after the creation", quietTicksAfterReplay, false)
	p.OnResponse(eventsAt(0, 9))
	expectAfterTicks("after a missed event", quietTicksAfterReplay, false)
	p.OnResponse(eventsAt(0, 10))
	expectAfterTicks("after a new event", 1, true)

	p.subscribe(w.session.watches[0])
	p.answerCreation(header(12))
	expectAfterTicks("after another creation", 0, false)
}

func TestProgressReplyFromBeforeACreationCompletesNoStream(t *testing.T) {
	w, _ := quietWorld()
	p := w.open(0)
	p.peer = peer{probed: true, isMember: true, reliable: true}
	p.sendProgressRequest()
	p.answerCreation(header(9))
	if p.OnResponse(&pb.WatchResponse{Header: header(5), WatchId: noWatch}); p.Complete() {
		t.Error("the stream is complete")
	}
}

func TestPeerThatAcceptsTheProbeIsNotTrusted(t *testing.T) {
	p := newWorld().paths[0]
	p.OnReliableVersion()
	if p.answerCreation(header(1)); p.peer.isTrusted() {
		t.Error("its progress replies would count")
	}
}

func TestHeldRefusalsAreReleasedInTheirOrder(t *testing.T) {
	w := newWorld()
	p := w.paths[0]
	p.peer = peer{probed: true, isMember: true}
	p.HoldRejections(true)
	const reasons = "abcdefghijklmnop"
	for _, reason := range reasons {
		w.session.OnRequest(w.now, create(keyWatch(0)))
		p.TakeRequests()
		p.OnResponse(&pb.WatchResponse{Header: header(1), Created: true, Canceled: true, CancelReason: string(reason)})
	}
	p.HoldRejections(false)
	got := ""
	for r, ok := w.session.TakeResponse(); ok; r, ok = w.session.TakeResponse() {
		got += r.CancelReason
	}
	if got != reasons {
		t.Errorf("got the reasons %q, want %q", got, reasons)
	}
}

func TestIDOfAnEndedWatchIsFreeButTheReservedOneIsNot(t *testing.T) {
	w := newWorld()
	w.exchange(createWithID("k", 7))
	w.paths[0].OnResponse(&pb.WatchResponse{Header: header(1), Canceled: true})
	if got, want := w.exchange(createWithID("k", 7), createWithID("k", noWatch)), "cancelled 7, created 7, refused"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
