package resume

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

func keyWatch(revision int64) *pb.WatchCreateRequest {
	return &pb.WatchCreateRequest{Key: []byte("k"), StartRevision: revision}
}

// put writes each key in a revision of its own.
func (w *world) put(keys ...string) {
	for _, key := range keys {
		w.store.write(mvccpb.Event_PUT, key)
	}
	w.settle()
}

// quietWorld has a watch of the key k, which was created at revision 2 and is complete through 5.
func quietWorld() (*world, *clientWatch) {
	w := newWorld()
	w.put("k")
	watch := w.client.watch(keyWatch(0))
	w.paths[0].OnReliableVersion()
	w.settle()
	w.put("x", "x", "x")
	w.tick()
	w.settle()
	return w, watch
}

func TestQuietWatchSurvivesCompactionAndRepeatedFailover(t *testing.T) {
	w, watch := quietWorld()
	w.store.compacted = w.store.revision
	for range 3 {
		if replay := w.session.Replay(); replay != 0 {
			t.Errorf("resuming replays %d revisions, want none", replay)
		}
		w.failOver(0)
		w.settle()
	}
	w.put("k")
	if watch.compacted || len(watch.events) != 1 {
		t.Errorf("compacted: %t, events: %v; want the one new event", watch.compacted, watch.events)
	}
}

func TestWatchAtTheCreationRevisionOfAnotherGetsItsEvent(t *testing.T) {
	w, first := quietWorld()
	w.failOver(0)
	w.client.close(first)
	second := w.client.watch(keyWatch(2))
	w.settle()
	if len(second.events) != 1 {
		t.Errorf("got %v, want the event of revision 2", second.events)
	}
}

func TestClientGetsOneReplyPerProgressRequest(t *testing.T) {
	w, watch := quietWorld()
	w.failOver(0)
	w.paths[0].OnReliableVersion()
	w.settle()
	w.client.requestProgress()
	for range 10 {
		w.settle()
		w.put("x")
		w.tick()
	}
	if w.settle(); !slices.Equal(watch.progress, []int64{5}) || w.session.Replay() != 0 {
		t.Errorf("got the replies %v and a replay of %d, want [5] and none", watch.progress, w.session.Replay())
	}
}

func TestClientGetsAFreshReplyWhileOursIsInFlight(t *testing.T) {
	w, watch := quietWorld()
	w.tick()
	w.paths[0].transmit()
	w.paths[0].receive()
	w.store.write(mvccpb.Event_PUT, "x")
	w.paths[0].apply()
	w.client.requestProgress()
	w.paths[0].sendWatched()
	w.paths[0].arrive()
	w.deliver()
	w.tick()
	if w.settle(); !slices.Contains(watch.progress, 6) {
		t.Errorf("got the replies %v, want one for revision 6", watch.progress)
	}
}

func TestClientGetsItsReplyFromAStalledMember(t *testing.T) {
	w, watch := quietWorld()
	w.client.requestProgress()
	for range 5 {
		w.tick()
	}
	if w.settle(); len(watch.progress) == 0 {
		t.Error("the reply was hidden")
	}
}

func TestCancelledWatchIsNotRecreated(t *testing.T) {
	w, first := quietWorld()
	w.client.watch(keyWatch(0))
	w.settle()
	w.client.close(first)
	w.failOver(0)
	if w.settle(); len(w.paths[0].watchers) != 1 {
		t.Errorf("%d watches were recreated, want 1", len(w.paths[0].watchers))
	}
}

func TestClientGetsAReplyAfterResumingAtTheHead(t *testing.T) {
	w, watch := quietWorld()
	w.put("k")
	w.failOver(0)
	w.paths[0].OnReliableVersion()
	w.settle()
	w.client.requestProgress()
	if w.settle(); len(watch.progress) != 1 || len(watch.events) != 1 {
		t.Errorf("got the replies %v and the events %v, want one of each", watch.progress, watch.events)
	}
}

// clientv3 resumes every watch after the latest progress reply, even if that is older than its last event.
func TestOvertakenProgressReplyRepeatsNoEvent(t *testing.T) {
	w := newWorld()
	w.client.watch(keyWatch(0))
	busy := w.client.watch(&pb.WatchCreateRequest{Key: []byte("x")})
	w.settle()
	w.put("x", "x")

	// clientv3 takes over, and creates one watch after the other on a member that lags. The member makes its reply
	// at revision 2, while it has only the quiet watch, but sends it after it has created the busy one.
	p := w.abandon(1)
	p.transmit()
	w.client.requestProgress()
	for range 5 {
		for _, step := range []func(){p.transmit, p.receive, p.receive, p.sync, p.receive, p.sendControl, p.arrive, p.transmit, w.deliver} {
			step()
		}
	}
	if len(p.watched) == 0 || busy.id == noWatch {
		t.Fatalf("the busy watch has the ID %d and %v is queued, want it created before a reply is sent", busy.id, p.watched)
	}
	w.settle()

	w.abandon(0)
	w.settle()
	if len(busy.events) != 2 {
		t.Errorf("got %v after the progress replies %v, want those of revisions 2 and 3 once", busy.events, busy.progress)
	}
}

func TestWatchIsNotResumedAtTheCompactionRevision(t *testing.T) {
	w, watch := quietWorld()
	w.put("k")
	w.store.write(mvccpb.Event_DELETE, "k")
	w.store.compacted = w.store.revision
	w.failOver(0)
	if w.settle(); !watch.compacted {
		t.Errorf("the watch continues after the events %v", watch.events)
	}
}

func TestProgressOfAnOldMemberWaitsForTheReplay(t *testing.T) {
	w, watch := quietWorld()
	w.old = true
	for range 20 {
		w.store.write(mvccpb.Event_PUT, "k")
	}
	w.client.requestProgress()
	w.failOver(0)
	for i := 0; len(watch.progress) == 0 && i < 40; i++ {
		for _, step := range append(w.paths[0].steps(), w.paths[0].arrive, w.deliver, w.deliver, w.tick) {
			step()
		}
	}
	if len(watch.progress) != 1 || len(watch.events) != 20 {
		t.Errorf("got the replies %v after %d events, want one after 20", watch.progress, len(watch.events))
	}
}

func TestNewWatchesDoNotProlongTheReplay(t *testing.T) {
	w, watch := quietWorld()
	w.old = true
	w.failOver(0)
	w.client.requestProgress()
	for range 2 * quietTicksAfterReplay {
		w.client.watch(keyWatch(2))
		w.settle()
		w.tick()
	}
	if len(watch.progress) != 1 {
		t.Errorf("got the replies %v, want one", watch.progress)
	}
}

func TestProxyGetsNoProgressRequest(t *testing.T) {
	w, _ := quietWorld()
	w.failOver(0)
	w.settle()
	w.paths[0].OnReliableVersion()
	w.paths[0].TakeRequests()
	w.paths[0].OnResponse(&pb.WatchResponse{Header: &pb.ResponseHeader{}, WatchId: noWatch, Created: true, Canceled: true})
	if w.tick(); w.paths[0].HasRequests() {
		t.Errorf("sent %v", w.paths[0].TakeRequests())
	}
}

func TestProgressIsRequestedEveryThreeSeconds(t *testing.T) {
	w, _ := quietWorld()
	before := w.paths[0].progress.requests
	for end := w.now.Add(time.Minute); w.now.Before(end); w.tick() {
		w.put("x")
	}
	if sent := w.paths[0].progress.requests - before; sent < 20 || sent > 21 {
		t.Errorf("sent %d requests in a minute, want about 20", sent)
	}
}

func TestRestoredClusterIsRecognized(t *testing.T) {
	for name, h := range map[string]*pb.ResponseHeader{
		"another cluster ID": {ClusterId: 2, RaftTerm: 5, Revision: 9},
		"a lower term":       {ClusterId: 1, RaftTerm: 2, Revision: 9},
		"a lower revision":   {ClusterId: 1, RaftTerm: 5, Revision: 4},
	} {
		if w, _ := quietWorld(); w.open(0).origin.LeadsTo(h, false) {
			t.Errorf("%s is taken for the same history", name)
		}
	}
}

func TestResponseOfAnotherClusterIsRejected(t *testing.T) {
	w, _ := quietWorld()
	if w.failOver(0).OnResponse(&pb.WatchResponse{Header: &pb.ResponseHeader{ClusterId: 2, Revision: 9}, Created: true}) {
		t.Error("the session continues")
	}
}

func TestKeyReadBridgesACompaction(t *testing.T) {
	for name, tt := range map[string]struct {
		change   func(*store)
		survives bool
	}{
		"unchanged":       {func(*store) {}, true},
		"changed":         {func(s *store) { s.write(mvccpb.Event_PUT, "k") }, false},
		"deleted":         {func(s *store) { s.write(mvccpb.Event_DELETE, "k") }, false},
		"rolled back":     {func(s *store) { s.events = s.events[:1] }, false},
		"revision bumped": {func(s *store) { s.revision += 1e9 }, false},
	} {
		w, watch := quietWorld()
		w.put("k")
		tt.change(&w.store)
		w.store.revision += 5
		w.store.compacted = w.store.revision
		w.keptRunning = true
		w.failOver(0)
		if w.settle(); watch.compacted == tt.survives {
			t.Errorf("%s: compacted is %t", name, watch.compacted)
		}
	}
}

func TestKeyReadAfterARestartMustShowTheLastEvent(t *testing.T) {
	for _, hadEvent := range []bool{false, true} {
		w, watch := quietWorld()
		if hadEvent {
			w.put("k")
		}
		w.store.revision += 10_000
		w.store.compacted = w.store.revision
		w.failOver(0)
		if w.settle(); watch.compacted == hadEvent {
			t.Errorf("had an event: %t, but compacted: %t", hadEvent, watch.compacted)
		}
	}
}

func TestCancelledWatchesAreForgotten(t *testing.T) {
	w, _ := quietWorld()
	for i := range 9 {
		watch := w.client.watch(keyWatch(0))
		if w.settle(); i%3 == 0 {
			w.failOver(0)
		}
		if w.client.close(watch); i%3 == 1 {
			w.failOver(0)
		}
		if w.settle(); len(w.session.watches) != 1 || len(w.paths[0].active) != 1 {
			t.Fatalf("round %d: %d watches, %d active, want 1", i, len(w.session.watches), len(w.paths[0].active))
		}
	}
}

func TestHasReliableProgress(t *testing.T) {
	for version, want := range map[string]bool{
		"": false, "etcd": false, "3.3.27": false, "3.4.30": false, "3.5.12": false, "3.6.0-alpha.0": false,
		"3.4.31": true, "3.5.13": true, "3.6.0": true, "3.7.4": true, "4.4.0": true,
	} {
		if got := HasReliableProgress(version); got != want {
			t.Errorf("%q: %t, want %t", version, got, want)
		}
	}
}

func BenchmarkEventAmong1000Watches(b *testing.B) {
	w := newWorld()
	for range 1000 {
		w.client.watch(keyWatch(0))
	}
	w.settle()
	w.store.write(mvccpb.Event_PUT, "k")
	r := &pb.WatchResponse{Header: header(2), Events: w.store.events}
	b.ReportAllocs()
	for b.Loop() {
		r.WatchId = (r.WatchId + 1) % 1000
		r.Events[0].Kv.ModRevision++
		w.paths[0].OnResponse(r)
		w.session.TakeResponse()
	}
}

func TestProgressIsNotRequestedIfAnotherStreamHasHadTheSameReply(t *testing.T) {
	for name, tt := range map[string]struct {
		before         func(*world)
		memberRevision int64
		requests       bool
	}{
		"the watch is complete through it": {func(*world) {}, 5, false},
		"there is no such reply":           {func(*world) {}, 0, true},
		"the member is further":            {func(w *world) { w.put("x") }, 6, true},
		"our own request is unanswered":    {(*world).tick, 5, true},
		"the client has had its turn": {func(w *world) {
			w.client.requestProgress()
			w.settle()
			w.tick()
			w.now = w.now.Add(clientPause)
		}, 5, true},
		"the stream has not caught up": {func(w *world) { w.paths[0].progress.caughtUp = false }, 5, true},
	} {
		w, _ := quietWorld()
		tt.before(w)
		p := w.paths[0]
		before := p.progress.requests
		if p.Tick(w.now, tt.memberRevision); (p.progress.requests > before) != tt.requests {
			t.Errorf("%s: sent %d requests, want some: %t", name, p.progress.requests-before, tt.requests)
		}
	}
}

// clientv3 3.5.7 resumes at the revision of a progress notification, so it would get the last event again.
func TestReportedProgressIsBeyondTheLastEvent(t *testing.T) {
	w, _ := quietWorld()
	w.put("k")
	w.session.ReportProgress()
	if got := w.exchange(); got != "" {
		t.Errorf("just after an event, got %q, want nothing", got)
	}
	w.put("x")
	w.tick()
	w.settle()
	w.session.ReportProgress()
	if got, want := w.exchange(), "0 for 0 at 7"; got != want {
		t.Errorf("after another revision, got %q, want %q", got, want)
	}
}

func TestNoProgressIsReportedForAWatchInTheFuture(t *testing.T) {
	w := newWorld()
	w.exchange(create(keyWatch(100)))
	w.session.ReportProgress()
	if got := w.exchange(); got != "" {
		t.Errorf("got %q, want nothing", got)
	}
}

func TestSessionHasWatchesFromTheRequestUntilTheirEnd(t *testing.T) {
	w := newWorld()
	expect := func(when string, want bool) {
		t.Helper()
		if got := w.session.HasWatches(); got != want {
			t.Errorf("%s: HasWatches is %t, want %t", when, got, want)
		}
	}
	expect("at first", false)
	w.client.watch(keyWatch(0))
	expect("during the creation", true)
	w.settle()
	expect("after it", true)
	w.store.write(mvccpb.Event_PUT, "k")
	w.store.write(mvccpb.Event_PUT, "k")
	w.store.compacted = w.store.revision
	w.failOver(0)
	w.exchange()
	w.readKeys()
	expect("after a compaction has ended it", false)
}

func TestUndeliveredBytesFollowTheEvents(t *testing.T) {
	w, _ := quietWorld()
	w.store.write(mvccpb.Event_PUT, "k")
	for w.session.Undelivered() == 0 {
		for _, step := range w.paths[0].steps() {
			step()
		}
	}
	waiting := w.session.UndeliveredBytes()
	if w.settle(); waiting < eventOverhead || w.session.UndeliveredBytes() != 0 {
		t.Errorf("%d bytes wait with an event and %d after its delivery, want some and none", waiting, w.session.UndeliveredBytes())
	}
}

// The session's own progress does not count, because the client has not heard of it.
func TestCompactionCheckReadsAtTheOldestRevisionThatTheClientKnows(t *testing.T) {
	w, _ := quietWorld()
	w.client.watch(&pb.WatchCreateRequest{Key: []byte("x")})
	w.settle()
	expect := func(key string, revision int64) {
		t.Helper()
		if check := w.session.CompactionCheck(); string(check.Key) != key || check.Revision != revision {
			t.Errorf("got %v, want a read of %s at revision %d", check, key, revision)
		}
	}
	expect("k", 2)
	w.put("k")
	expect("x", 5)
}
