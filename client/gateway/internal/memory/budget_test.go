package memory

import (
	"context"
	"errors"
	"math"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const testLimit Bytes = 160 << 20

// story is a budget in a bubble.
type story struct {
	*testing.T
	*Budget
	evicted chan *testConn
}

// testConn is a client that takes what the test says.
type testConn struct {
	story *story
	taken atomic.Int64
}

func (c *testConn) Taken() Bytes { return Bytes(c.taken.Load()) }
func (c *testConn) Evict(Bytes)  { c.story.evicted <- c }

func play(t *testing.T, tell func(*story)) { playWith(t, ofCalls, tell) }

func playWith(t *testing.T, k kind, tell func(*story)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // The timers end.
		tell(&story{t, newBudget(testLimit, k), make(chan *testConn, 100)})
	})
}

func (s *story) connect() *Client { return NewClient(&testConn{story: s}) }

// reservation is the result of a call of Reserve, which may not have returned yet.
type reservation struct {
	done chan struct{}
	hold *Hold
	err  error
}

func (s *story) reserve(ctx context.Context, a *Client, size Bytes, began time.Time) *reservation {
	r := &reservation{done: make(chan struct{})}
	go func() {
		defer close(r.done)
		r.hold, r.err = s.Reserve(ctx, a, size, began)
	}()
	synctest.Wait()
	return r
}

func (s *story) ask(a *Client, size Bytes) *reservation {
	return s.reserve(s.Context(), a, size, time.Now())
}

func (r *reservation) isDecided() bool {
	synctest.Wait()
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// fill takes the whole budget with eight connections.
func (s *story) fill() (holds []*Hold) {
	for range 8 {
		holds = append(holds, s.Charge(s.connect(), testLimit/8))
	}
	return holds
}

func TestLimitsFollowThatOfTheProcess(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for limit, want := range map[int64]Limits{4 << 30: {2 << 30, 2 << 30}, 0: {minLimit, minLimit}, math.MaxInt64: defaultLimits} {
		debug.SetMemoryLimit(limit)
		if got := LimitsOfProcess(); got != want {
			t.Errorf("with a GOMEMLIMIT of %d, the limits are %v, want %v", limit, got, want)
		}
	}
}

func TestResponseLargerThanTheBudgetIsServed(t *testing.T) {
	play(t, func(s *story) {
		if !s.ask(s.connect(), 10*testLimit).isDecided() {
			s.Error("it waits")
		}
	})
}

func TestAccountAtItsShareHoldsUpOnlyItself(t *testing.T) {
	play(t, func(s *story) {
		greedy := s.connect()
		held := s.Charge(greedy, 10*testLimit)
		own := s.ask(greedy, 1)
		if own.isDecided() || !s.ask(s.connect(), 1).isDecided() {
			s.Error("want only the next call of that connection to wait")
		}
		if held.Release(); !own.isDecided() {
			s.Error("it still waits after the release")
		}
	})
}

func TestOldestAndNewestCallsAlternate(t *testing.T) {
	play(t, func(s *story) {
		holds, start := s.fill(), time.Now()
		var waiting [5]*reservation
		for _, i := range []int{4, 0, 2, 1, 3} { // The newest call is the first to learn that it is large.
			waiting[i] = s.reserve(s.Context(), s.connect(), testLimit/8, start.Add(time.Duration(i)))
		}
		var order []int
		for _, hold := range holds[:len(waiting)] {
			hold.Release()
			for i, r := range waiting {
				if r.isDecided() && !slices.Contains(order, i) {
					order = append(order, i)
				}
			}
		}
		if !slices.Equal(order, []int{0, 4, 1, 3, 2}) {
			s.Errorf("they were served in the order %v, want the two ends in turn", order)
		}
	})
}

func TestCancelledAndReleasedReservationsLeaveNothing(t *testing.T) {
	play(t, func(s *story) {
		holds := s.fill()
		ctx, cancel := context.WithCancel(s.Context())
		given := s.reserve(ctx, s.connect(), 1, time.Now())
		if cancel(); !given.isDecided() || !errors.Is(given.err, context.Canceled) {
			s.Errorf("the cancelled reservation got %v", given.err)
		}
		for _, hold := range holds {
			hold.Deliver()
			hold.Release()
			hold.Release()
			hold.Deliver()
		}
		if s.used != 0 || len(s.holders) != 0 || len(s.queue) != 0 {
			s.Errorf("%d bytes, %d holders and %d waiting accounts are left", s.used, len(s.holders), len(s.queue))
		}
	})
}

func TestBurstOfEqualReadsFitsIntoAThirdOfTheBudget(t *testing.T) {
	for _, size := range []Bytes{100 << 10, 5 << 20, 40 << 20} {
		play(t, func(s *story) {
			var passed Bytes
			for range 2000 {
				if s.BeginRead(s.connect(), OfRange) >= size {
					passed += size
				}
			}
			if passed > testLimit/3 || passed <= testLimit/3-size {
				s.Errorf("responses of %d bytes: %d bytes pass, want as many as fit into %d", size, passed, testLimit/3)
			}
		})
	}
}

func TestOnlyAListThatIsAloneHasNoLimit(t *testing.T) {
	play(t, func(s *story) {
		account := s.connect()
		for range 1000 {
			s.BeginRead(account, OfKey)
		}
		if limit := s.BeginRead(account, OfRange); limit != Unlimited {
			s.Errorf("beside reads of one key, a list has the limit %d", limit)
		}
		s.EndRead(OfRange)
		s.Charge(account, testLimit/3)
		if limit := s.BeginRead(account, OfRange); limit != 0 {
			s.Errorf("a connection with many unread responses has the limit %d", limit)
		}
	})
}

func TestQuotaRefusesOnlyWhileItIsUsedUp(t *testing.T) {
	requests := NewPools(Limits{Refuse: testLimit}).Requests
	release, err := requests.Admit(2 * testLimit)
	if err != nil {
		t.Fatalf("the first request got %v", err)
	}
	if _, err := requests.Admit(1); err != ErrTooManyRequests {
		t.Errorf("the second request got %v", err)
	}
	release()
	if _, err := requests.Admit(1); err != nil {
		t.Errorf("after the release, a request got %v", err)
	}
}
