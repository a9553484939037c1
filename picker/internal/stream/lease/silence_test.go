package lease

import (
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// repeatFor sends the renewals twice a second, as clientv3 does while they are pending.
func (f *fixture) repeatFor(d time.Duration, leases ...int64) {
	for range d / minSilence {
		f.renew(leases...)
		f.sleep(minSilence)
	}
}

// withLoneStream is like withStream for clientv3's KeepAlive, but no member takes a hedge.
func withLoneStream(t *testing.T, test func(*fixture)) {
	withStream(t, keepAliveLoop, func(f *fixture) {
		f.setHealth(suspect, f.members...)
		test(f)
	})
}

func (f *fixture) expectTTLs(want ...int64) {
	f.Helper()
	defer time.AfterFunc(time.Minute, f.cancel).Stop()
	for i, ttl := range want {
		r := &pb.LeaseKeepAliveResponse{}
		if err := f.stream.RecvMsg(r); err != nil || r.TTL != ttl {
			f.Fatalf("response %d has the TTL %d (%v), want %v", i, r.TTL, err, want)
		}
	}
}

func TestStaleResponseLosesItsAgeAndTheLastRepetitionIsSent(t *testing.T) {
	withLoneStream(t, func(f *fixture) {
		f.repeatFor(time.Second, 1)
		f.repeatFor(time.Second, 1, 2)
		f.expectSent(f.first, 1, 2)
		f.first.answer(1, 2)
		f.expectSent(f.first, 1, 2, 1, 2)
		f.expectTTLs(8, 8, 8, 9)
		f.first.answer(1, 2)
		f.expectTTLs(10, 10)
		f.expectSent(f.first, 1, 2, 1, 2)
	})
}

func TestRenewalAfterAStaleResponseLosesOnlyWholeSeconds(t *testing.T) {
	for silence, want := range map[time.Duration]int64{900 * time.Millisecond: 10, 2900 * time.Millisecond: 8} {
		withLoneStream(t, func(f *fixture) {
			f.repeatFor(time.Second, 1)
			f.first.answer(1)
			f.expectTTLs(9)
			f.sleep(silence)
			f.first.answer(1)
			f.expectTTLs(want)
			f.expectSent(f.first, 1, 1)
		})
	}
}

func TestRenewalThatOnlyQueuesIsNotStale(t *testing.T) {
	withLoneStream(t, func(f *fixture) {
		f.renew(1, 2, 3, 4)
		for _, lease := range []int64{1, 2, 3, 4} {
			f.renew(4)
			f.sleep(minSilence - time.Nanosecond)
			f.first.answer(lease)
			f.expectTTLs(10)
		}
		f.expectTTLs(10, 10, 10, 10)
		f.expectSent(f.first, 1, 2, 3, 4)
	})
}

func TestMemberThatCannotKeepUpGetsNoFollowUps(t *testing.T) {
	withLoneStream(t, func(f *fixture) {
		f.renew(1, 2, 3, 4)
		for _, lease := range []int64{1, 2, 3} {
			f.sleep(400 * time.Millisecond)
			f.first.answer(lease)
			f.expectTTLs(10)
		}
		f.repeatFor(time.Second, 4, 5)
		f.first.answer(4, 5)
		f.expectTTLs(9, 9, 9, 9, 9)
		f.expectSent(f.first, 1, 2, 3, 4, 5)
	})
}

func TestResponseOfAReplacementIsNotStaleForTheWaitAtTheOldMember(t *testing.T) {
	withLoneStream(t, func(f *fixture) {
		f.repeatFor(2*time.Second, 1)
		f.setHealth(healthy, f.members...)
		f.newest().answer(1)
		f.expectTTLs(10, 10, 10, 10)
		f.expectSent(f.newest(), 1)
	})
}

func TestLateResponseToASingleRenewalIsPassedOnAsItIs(t *testing.T) {
	withLoneStream(t, func(f *fixture) {
		f.renew(1)
		f.sleep(3 * time.Second)
		f.first.answer(1)
		f.expectTTLs(10)
		f.expectSent(f.first, 1)
	})
}

func TestLeaseThatItsCallerHasGivenUpIsNotRenewedAgain(t *testing.T) {
	withLoneStream(t, func(f *fixture) {
		f.repeatFor(time.Second, 1)
		f.sleep(time.Second)
		f.first.answer(1)
		f.expectTTLs(8, 8)
		f.expectSent(f.first, 1)
	})
}

func TestHalfClosedStreamGetsOnlyCopiesOfAStaleResponse(t *testing.T) {
	withLoneStream(t, func(f *fixture) {
		f.repeatFor(time.Second, 1)
		if err := f.stream.CloseSend(); err != nil {
			f.Fatal(err)
		}
		f.first.answer(1)
		f.expectTTLs(9, 9)
	})
}

func TestFollowUpOutlastsAHalfCloseAndMovesWithItsStream(t *testing.T) {
	withLoneStream(t, func(f *fixture) {
		f.repeatFor(time.Second, 1)
		f.first.answer(1)
		f.expectTTLs(9)
		if err := f.stream.CloseSend(); err != nil {
			f.Fatal(err)
		}
		f.setHealth(healthy, f.members...)
		replacement := f.expectNewStreamAfter(minHedgeDelay)
		f.expectSent(replacement, 1)
		replacement.answer(1)
		replacement.fail(io.EOF)
		f.expectTTLs(10)
		f.expectEnd(io.EOF)
	})
}

func TestStaleRenewalIsSentAgainBeyondTheLimitOfCopies(t *testing.T) {
	b, now := newBacklog(true), time.Now()
	for range 2 * maxBacklog {
		b.add(now, &pb.LeaseKeepAliveRequest{ID: 1})
	}
	b.add(now, &pb.LeaseKeepAliveRequest{ID: 2})
	stale := b.pendingFrom(0)
	b.answer(now, &pb.LeaseKeepAliveResponse{ID: 1, TTL: 10}, time.Second)
	b.renewIfStale(now, stale)
	b.answer(now, &pb.LeaseKeepAliveResponse{ID: 2, TTL: 10}, 0)
	var r pb.LeaseKeepAliveResponse
	for b.takeResponse(now, &r) {
	}
	if r.ID != 2 || len(b.pending) != 1 || len(b.requests) != 1 {
		t.Errorf("the last response is for lease %d, with %d renewals pending and %d owed; want 2, 1 and 1", r.ID, len(b.pending), len(b.requests))
	}
}

// heldUpWorld plays clientv3 and etcd around a stream. Requests arrive within a tick, while all replies can be held up.
type heldUpWorld struct {
	*fixture
	due, expires map[int64]time.Time // When the caller next renews a lease, and when it ends at etcd.
	owed         []int64             // The leases of the caller's requests that have had no response.
	received     map[*fakeStream]int // How many renewals etcd has got on a stream.
	replies      map[*fakeStream][]int64
	responses    chan *pb.LeaseKeepAliveResponse
}

func newHeldUpWorld(f *fixture) *heldUpWorld {
	w := &heldUpWorld{
		fixture: f, due: map[int64]time.Time{}, expires: map[int64]time.Time{}, received: map[*fakeStream]int{},
		replies: map[*fakeStream][]int64{}, responses: make(chan *pb.LeaseKeepAliveResponse, maxBacklog),
	}
	go func() {
		for r := new(pb.LeaseKeepAliveResponse); f.stream.RecvMsg(r) == nil; r = new(pb.LeaseKeepAliveResponse) {
			w.responses <- r
		}
	}()
	return w
}

func (w *heldUpWorld) sendDueRenewals() {
	for lease := range int64(len(w.due)) {
		if !w.due[lease].After(time.Now()) {
			w.renew(lease)
			w.owed = append(w.owed, lease)
		}
	}
}

func (w *heldUpWorld) renewAtEtcd() {
	for _, s := range w.opened() {
		s.mu.Lock()
		arrived := slices.Clone(s.renewals[w.received[s]:])
		s.mu.Unlock()
		for _, lease := range arrived {
			w.expires[lease] = time.Now().Add(fakeTTL * time.Second)
		}
		w.received[s] += len(arrived)
		w.replies[s] = append(w.replies[s], arrived...)
	}
}

func (w *heldUpWorld) deliverReplies() {
	for _, s := range w.opened() {
		for _, lease := range w.replies[s] {
			if s.ctx.Err() == nil {
				s.answer(lease)
			}
		}
		w.replies[s] = nil
	}
}

// checkResponses requires that each is in order, and promises at most a second more than etcd has.
func (w *heldUpWorld) checkResponses(seed uint64) {
	for synctest.Wait(); len(w.responses) > 0; w.owed = w.owed[1:] {
		r := <-w.responses
		if len(w.owed) == 0 || r.ID != w.owed[0] {
			w.Fatalf("seed %d: the response is for lease %d, and the caller is owed %v", seed, r.ID, w.owed)
		}
		promised, left := time.Duration(r.TTL)*time.Second, max(0, time.Until(w.expires[r.ID]))
		if promised > left+time.Second {
			w.Fatalf("seed %d: a response promises %v, but etcd has only %v", seed, promised, left)
		}
		w.due[r.ID] = time.Now().Add(promised / 3)
	}
}

// play holds up the replies for a random time, which can be far longer than the TTL, and then lets them pass for a while.
func (w *heldUpWorld) play(seed uint64, random *rand.Rand) {
	const tick, ticksPerRepetition = 100 * time.Millisecond, 5
	ticks := 0
	run := func(length int, repliesPass bool) {
		for range length {
			if ticks++; ticks%ticksPerRepetition == 0 {
				w.sendDueRenewals()
			}
			w.renewAtEtcd()
			w.sleep(tick)
			if repliesPass {
				w.deliverReplies()
			}
			w.checkResponses(seed)
		}
	}
	for range 6 {
		run(random.IntN([]int{10, 70, 400}[random.IntN(3)]), false)
		run(1+random.IntN([]int{2, 50}[random.IntN(2)]), true)
	}
	run(2*ticksPerRepetition, true)
	if len(w.owed) > 0 {
		w.Fatalf("seed %d: the requests for the leases %v have had no response", seed, w.owed)
	}
}

func TestNoResponsePromisesOverASecondMoreThanEtcdHas(t *testing.T) {
	for seed := range uint64(400) {
		withStream(t, keepAliveLoop, func(f *fixture) {
			random := rand.New(rand.NewPCG(seed, 0))
			if takesHedges := seed%2 == 0; !takesHedges {
				f.setHealth(suspect, f.members...)
			}
			w := newHeldUpWorld(f)
			for lease := range 1 + random.Int64N(5) {
				w.due[lease] = time.Now().Add(time.Duration(random.IntN(4000)) * time.Millisecond)
			}
			w.play(seed, random)
		})
	}
}
