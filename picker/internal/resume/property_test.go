package resume

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

var seeds = flag.Uint64("seeds", 1000, "how many random histories to check")

// world connects the models of clientv3 and etcd through a session.
type world struct {
	now     time.Time
	store   store
	server  server
	session *Session
	client  client
	sent    map[*pb.WatchCreateRequest]bool // The client's own requests.
}

func newWorld() *world {
	w := &world{now: time.Unix(1, 0), store: store{revision: 1}, session: NewSession(), sent: map[*pb.WatchCreateRequest]bool{}}
	w.server = server{store: &w.store, applied: 1, resumed: func(s *serverWatcher) bool { return !w.sent[s.request] }}
	w.client = client{byID: map[int64]*clientWatch{}, send: func(r *pb.WatchRequest) {
		w.sent[r.GetCreateRequest()] = true
		w.session.OnRequest(w.now, r)
	}}
	return w
}

// steps returns the steps that move messages along.
func (w *world) steps() []func() {
	s := &w.server
	return []func(){w.send, s.receive, s.apply, s.sync, s.sendControl, s.sendWatched, w.receive}
}

func (w *world) send() { w.server.inbox = append(w.server.inbox, w.session.TakeRequests()...) }

func (w *world) receive() {
	if r := pop(&w.server.wire); r != nil && w.session.OnResponse(r) == Deliver {
		w.client.receive(r)
	}
}

// settle runs until every message is delivered.
func (w *world) settle() {
	behind := func(w *serverWatcher) bool { return !w.synced && !w.compacted && !w.cancelled }
	for s, busy := &w.server, true; busy; {
		for _, step := range w.steps() {
			step()
		}
		queued := len(s.inbox) + len(s.control) + len(s.watched) + len(s.wire)
		busy = queued > 0 || w.session.HasRequests() || s.applied < w.store.revision || slices.ContainsFunc(s.watchers, behind)
	}
}

func (w *world) tick() { w.now = w.now.Add(w.session.Tick(w.now)) }

func (w *world) readKeys(keptRunning bool) {
	for _, read := range w.session.KeyReads() {
		w.session.OnKeyRead(read, w.store.get(read.Request.Key), keptRunning)
	}
}

// failOver loses every message in flight, and continues on a member that lags by some revisions.
func (w *world) failOver(lag int64) {
	w.server = server{store: &w.store, applied: max(1, w.store.compacted, w.store.revision-lag), old: w.server.old, resumed: w.server.resumed}
	if w.session.Resumable() {
		w.session.Reopen()
		return
	}
	w.session = NewSession()
	w.client.reconnect()
}

// check compares what the application got with the history.
func (w *world) check() error {
	for i, watch := range w.client.all {
		want := w.store.matching(watch.request, watch.first, w.store.revision)
		if watch.closed {
			// It must have all events that precede its last event or progress notification.
			want = w.store.matching(watch.request, watch.first, watch.revision-1)
		}
		if !slices.Equal(watch.events, want) {
			return fmt.Errorf("watch %d (%v) got %v, want %v", i, watch.request, watch.events, want)
		}
		if len(watch.progress) > 0 && !w.client.asked && !watch.request.ProgressNotify {
			return fmt.Errorf("watch %d got an empty response that nobody asked for", i)
		}
	}
	return nil
}

func randomKey(r *rand.Rand) string { return string(rune('a' + r.IntN(6))) }

func randomWatch(r *rand.Rand, revision int64) *pb.WatchCreateRequest {
	request := &pb.WatchCreateRequest{Key: []byte(randomKey(r)), Fragment: r.IntN(2) == 0, ProgressNotify: r.IntN(5) == 0}
	if r.IntN(2) == 0 {
		request.StartRevision = max(1, revision+3-r.Int64N(12))
	}
	if r.IntN(3) == 0 {
		request.RangeEnd = []byte{request.Key[0] + 3}
	}
	if r.IntN(5) == 0 {
		request.Filters = append(request.Filters, pb.WatchCreateRequest_NOPUT)
	}
	return request
}

// randomAction is something that the application, the operator or the network does.
func (w *world) randomAction(r *rand.Rand, asksForProgress bool) {
	switch n := r.IntN(40); {
	case n < 10:
		w.store.write(mvccpb.Event_EventType(r.IntN(2)), slices.Compact([]string{randomKey(r), randomKey(r)})...)
	case n < 14:
		w.client.watch(randomWatch(r, w.store.revision))
	case n < 16 && len(w.client.all) > 0:
		w.client.close(w.client.all[r.IntN(len(w.client.all))])
	case n < 17:
		w.store.compacted = max(w.store.compacted, w.server.applied-r.Int64N(8))
	case n < 20:
		if r.IntN(5) == 0 {
			w.session = NewSession() // The caller may drop a session at any time.
		}
		w.failOver(r.Int64N(3))
	case n < 24 && !w.server.old:
		w.session.OnReliableVersion()
	case n < 26 && asksForProgress:
		w.client.requestProgress()
	case n < 27:
		w.server.notify()
	case n < 28:
		w.readKeys(r.IntN(2) == 0)
	case n < 31:
		w.settle()
	default:
		w.tick()
	}
}

func TestEveryEventIsDeliveredOnceAndInOrder(t *testing.T) {
	for seed := range *seeds {
		r := rand.New(rand.NewPCG(seed, 0))
		w := newWorld()
		w.server.old = seed%8 == 0
		steps := w.steps()
		for range 120 {
			w.randomAction(r, seed%2 == 1)
			stalled := r.IntN(len(steps))
			for range r.IntN(25) {
				if i := r.IntN(len(steps)); i != stalled {
					steps[i]()
				}
			}
		}
		w.settle()
		if err := w.check(); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}
