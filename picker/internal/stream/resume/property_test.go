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
	session *Session
	client  client
	paths   []*path         // The open streams, oldest first.
	old     bool            // See server.
	revoked map[string]bool // The keys of which no new watch is permitted.

	keptRunning bool // What key reads may assume.
	rewinds     bool // The watches are rewound for each new stream, even while an older one works.
}

// path is one stream with the member at its end.
type path struct {
	*Stream
	server
}

func newWorld() *world {
	w := &world{now: time.Unix(1, 0), store: store{revision: 1}, session: NewSession(), revoked: map[string]bool{}}
	w.client = client{byID: map[int64]*clientWatch{}, send: func(r *pb.WatchRequest) {
		w.session.OnRequest(w.now, r)
	}}
	w.open(0)
	return w
}

// open adds a stream to a member that lags by some revisions.
func (w *world) open(lag int64) *path {
	p := &path{Stream: w.session.Open(), server: server{
		store: &w.store, applied: max(1, w.store.compacted, w.store.revision-lag), old: w.old, revoked: w.revoked,
		resumed: map[*pb.WatchCreateRequest]bool{},
	}}
	w.paths = append(w.paths, p)
	w.session.ConfirmWatches()
	if w.rewinds {
		w.session.Rewind()
	}
	return p
}

// close loses every message in flight on a stream.
func (w *world) close(p *path) {
	w.paths = slices.DeleteFunc(w.paths, func(other *path) bool { return other == p })
	p.Close()
}

// failOver replaces all streams at once, as after a crash.
func (w *world) failOver(lag int64) *path {
	if !w.session.Resumable() {
		return w.abandon(lag)
	}
	p := w.open(lag)
	for len(w.paths) > 1 {
		w.close(w.paths[0])
	}
	return p
}

// abandon leaves it to clientv3 to resume the watches.
func (w *world) abandon(lag int64) *path {
	w.session, w.paths = NewSession(), nil
	p := w.open(lag)
	w.client.reconnect()
	return p
}

// steps returns the steps that move messages along on one stream.
func (p *path) steps() []func() {
	return []func(){p.transmit, p.receive, p.apply, p.sync, p.sendControl, p.sendWatched, p.arrive}
}

func (p *path) transmit() {
	requests := p.TakeRequests()
	creations := slices.DeleteFunc(slices.Clone(requests), func(r *pb.WatchRequest) bool { return r.GetCreateRequest() == nil })
	for i, r := range creations {
		p.resumed[r.GetCreateRequest()] = p.sent[len(p.sent)-len(creations)+i].resumed
	}
	p.inbox = append(p.inbox, requests...)
}

func (p *path) arrive() {
	if r := pop(&p.wire); r != nil {
		if r.Created && p.TakeCatchUpRead(r) != nil {
			p.OnCatchUpRead(r, p.store.get(nil))
		}
		p.OnResponse(r)
	}
}

func (p *path) isBusy() bool {
	behind := func(w *serverWatcher) bool { return !w.synced && !w.compacted && !w.cancelled }
	queued := len(p.inbox) + len(p.control) + len(p.watched) + len(p.wire)
	return queued > 0 || p.unconfirmed != nil || p.HasRequests() || p.applied < p.store.revision || slices.ContainsFunc(p.watchers, behind)
}

func (w *world) deliver() {
	if r, ok := w.session.TakeResponse(); ok {
		w.client.take(r)
	}
}

func (w *world) readKeys() {
	for _, p := range w.paths {
		for _, read := range p.TakeKeyReads() {
			p.OnKeyRead(read, w.store.get(read.Request.Key), w.keptRunning)
		}
	}
}

// settle runs until every message is delivered.
func (w *world) settle() { w.settleOn(w.paths...) }

// settleOn does so while the members of the other streams stall.
func (w *world) settleOn(paths ...*path) {
	for busy := true; busy; busy = w.session.Undelivered() > 0 || slices.ContainsFunc(paths, (*path).isBusy) {
		for _, p := range paths {
			for _, step := range p.steps() {
				step()
			}
		}
		w.readKeys()
		w.deliver()
	}
}

// tick ticks all streams, and lets the time pass that the newest asks for.
func (w *world) tick() { w.tickKnowing(func(*path) int64 { return 0 }) }

// tickKnowing does so with the revision that each member has shown another stream.
func (w *world) tickKnowing(memberRevision func(*path) int64) {
	var wait time.Duration
	for _, p := range w.paths {
		wait = p.Tick(w.now, memberRevision(p))
	}
	w.now = w.now.Add(wait)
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
		if !slices.IsSorted(watch.revisions) && !w.old {
			return fmt.Errorf("watch %d went back in time: %v", i, watch.revisions)
		}
		if len(watch.progress) > 0 && !w.client.asked && !watch.request.ProgressNotify {
			return fmt.Errorf("watch %d got an empty response that nobody asked for", i)
		}
	}
	for _, p := range w.paths {
		if have, want := p.liveWatchers(), len(w.client.byID); have > want || have < want && len(w.paths) == 1 {
			return fmt.Errorf("a member has %d watchers for %d watches", have, want)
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
	p := w.paths[r.IntN(len(w.paths))]
	switch n := r.IntN(50); {
	case n < 10:
		w.store.write(mvccpb.Event_EventType(r.IntN(2)), slices.Compact([]string{randomKey(r), randomKey(r)})...)
	case n < 14:
		w.session.NotBefore([]int64{0, 0, w.store.revision, 1000}[n%4]) // The last is of another cluster.
		w.client.watch(randomWatch(r, w.store.revision))
	case n < 16 && len(w.client.all) > 0:
		w.client.close(w.client.all[r.IntN(len(w.client.all))])
	case n < 17:
		slowest := slices.MinFunc(w.paths, func(a, b *path) int { return int(a.applied - b.applied) })
		w.store.compacted = max(w.store.compacted, slowest.applied-r.Int64N(8))
	case n < 18:
		w.revoked[randomKey(r)] = r.IntN(3) == 0
	case n < 19:
		p.HoldRejections(r.IntN(2) == 0)
	case n < 26:
		w.changeStreams(r, p)
	case n < 31 && !w.old:
		p.OnReliableVersion()
	case n < 33 && asksForProgress:
		w.client.requestProgress()
	case n < 35:
		p.notify()
	case n < 39:
		w.settleOn(p)
	case n < 41:
		w.settle()
	case n < 44:
		w.tickKnowing(func(p *path) int64 { return p.applied })
	default:
		w.tick()
	}
}

// changeStreams is anything that the caller may do at any time, whether or not it is wise.
func (w *world) changeStreams(r *rand.Rand, p *path) {
	switch n := r.IntN(12); {
	case n < 1:
		w.abandon(r.Int64N(3))
	case n < 3:
		w.failOver(r.Int64N(3))
	case n < 7 && len(w.paths) > 1 || len(w.paths) > 2:
		w.close(p)
	case w.session.Resumable():
		w.open(r.Int64N(3))
	}
}

// randomSteps moves some messages along, while one of the steps stalls.
func (w *world) randomSteps(r *rand.Rand) {
	steps := []func(){w.deliver, w.deliver, w.readKeys}
	for _, p := range w.paths {
		steps = append(steps, p.steps()...)
	}
	stalled := r.IntN(len(steps))
	for range r.IntN(4 * len(steps)) {
		if i := r.IntN(len(steps)); i != stalled {
			steps[i]()
		}
	}
}

// checkRandomHistory plays the history of one seed.
func checkRandomHistory(t *testing.T, seed uint64) {
	t.Helper()
	newWorld().checkRandomHistory(t, seed)
}

func (w *world) checkRandomHistory(t *testing.T, seed uint64) {
	t.Helper()
	r := rand.New(rand.NewPCG(seed, 0))
	w.old, w.keptRunning = seed%8 == 0, seed%3 == 0
	w.paths[0].old = w.old
	for range 120 {
		w.randomAction(r, seed%2 == 1)
		w.randomSteps(r)
	}
	for _, p := range w.paths {
		p.HoldRejections(false)
	}
	w.settle()
	w.session.ConfirmWatches()
	w.settle()
	if err := w.check(); err != nil {
		t.Errorf("seed %d: %v", seed, err)
	}
}

func TestEveryEventIsDeliveredOnceAndInOrder(t *testing.T) {
	for seed := uint64(0); seed < *seeds && !t.Failed(); seed++ {
		checkRandomHistory(t, seed)
	}
}

func TestRewoundWatchesGetEveryEventOnceAndInOrder(t *testing.T) {
	check := func(seed uint64) {
		w := newWorld()
		w.rewinds = true
		w.checkRandomHistory(t, seed)
	}
	check(7517) // A lagging member sends a progress notification below one that the client had before the rewind.
	for seed := uint64(0); seed < *seeds && !t.Failed(); seed++ {
		check(seed)
	}
}

// In these histories, a progress reply arrives after a watch that it predates and that clientv3 has resumed. A change
// to the models gives a seed another history, so TestOvertakenProgressReplyRepeatsNoEvent spells the case out.
func TestHistoriesWithAnOvertakenProgressReply(t *testing.T) {
	for _, seed := range []uint64{8165, 159011} {
		checkRandomHistory(t, seed)
	}
}

// Whatever becomes of its replacements, a stream that stays open loses no watch. Nor does one that is
// closed once a replacement is complete.
func TestReplacementsEndNoWatch(t *testing.T) {
	promotions := 0
	for seed := range *seeds {
		r := rand.New(rand.NewPCG(seed, 1))
		w := newWorld()
		w.paths[0].OnReliableVersion()
		for range 1 + r.IntN(5) {
			request := randomWatch(r, 1)
			request.StartRevision = 0
			w.client.watch(request)
		}
		w.settle()
		for range 60 {
			switch n, newest := r.IntN(20), w.paths[len(w.paths)-1]; {
			case n < 6:
				w.store.write(mvccpb.Event_EventType(r.IntN(2)), randomKey(r))
			case n < 8:
				w.store.compacted = max(w.store.compacted, min(w.paths[0].applied, newest.applied)-r.Int64N(3))
			case n < 9:
				w.revoked[randomKey(r)] = r.IntN(2) == 0
			case len(w.paths) == 1:
				w.open(r.Int64N(3)).OnReliableVersion()
			case n < 11:
				w.close(newest)
			case newest.Complete():
				w.close(w.paths[0])
				promotions++
			default:
				for _, p := range w.paths {
					p.RequestProgress(w.now)
				}
			}
			w.randomSteps(r)
		}
		w.settle()
		if err := w.check(); err != nil || slices.ContainsFunc(w.client.all, func(c *clientWatch) bool { return c.closed }) {
			t.Fatalf("seed %d: a watch has ended, or: %v", seed, err)
		}
	}
	if promotions < int(*seeds) {
		t.Errorf("only %d replacements became complete", promotions)
	}
}
