package heldtoken

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

// The cluster has committed the index 100.
const committed, validToken, oldToken = 100, "valid.100", "old.5000"

// member answers reads in etcd's order: the ReadIndex, the token, and then the disk. All times count from the start.
type member struct {
	grpc.ClientConnInterface
	catchesUpAfter time.Duration // Until then it has no quorum, and has not applied the latest login.
	diskWorksAfter time.Duration
	queueing       func() time.Duration // It delays each read. It may be nil.
	streams        chan struct{}        // Its capacity limits the reads that are under way. It may be nil.
	statesLimit    bool

	conn  *Conn
	began time.Time
	reads atomic.Int32
}

func (m *member) connect(d *Detector) *member {
	m.conn, m.began = d.NewConn(func(f func(grpc.ClientConnInterface)) { f(m) }, m.freeStreams), time.Now()
	return m
}

func (m *member) freeStreams() (count int64, isKnown bool) {
	if !m.statesLimit {
		return 0, false
	}
	return int64(cap(m.streams)), true
}

func (m *member) Invoke(ctx context.Context, _ string, request, _ any, _ ...grpc.CallOption) error {
	m.reads.Add(1)
	value, _ := m.conn.BeforeCall(ctx)
	t, _ := token.ParseSimple(value)
	if m.streams != nil {
		select {
		case m.streams <- struct{}{}:
			defer func() { <-m.streams }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if m.queueing != nil {
		send.Sleep(ctx, m.queueing())
	}
	if !request.(*pb.RangeRequest).GetSerializable() || t.Index == committed {
		send.Sleep(ctx, m.catchesUpAfter-time.Since(m.began))
	}
	if t.Index > committed {
		<-ctx.Done()
	}
	if value != validToken {
		return cmp.Or(ctx.Err(), rpctypes.ErrGRPCInvalidAuthToken)
	}
	send.Sleep(ctx, m.diskWorksAfter-time.Since(m.began))
	return ctx.Err()
}

// send begins a call that gets no response, and returns the token that replaces its own.
func (m *member) send(t *testing.T, kind rpc.Kind, value string) (_ *inflight.Call, substitute string) {
	call := inflight.NewCall(token.With(t.Context(), value), rpc.Request{Kind: kind})
	substitute, _ = m.conn.BeforeCall(call)
	return call, substitute
}

func withDetector(t *testing.T, own *token.Own, test func(*testing.T, *Detector)) {
	synctest.Test(t, func(t *testing.T) {
		d := NewDetector(context.Background(), own, map[bool]send.Options{true: {Caller: send.UnknownCaller{}}}[own == nil])
		defer d.Close()
		test(t, d)
	})
}

func TestValidTokenIsNeverRejected(t *testing.T) {
	members := map[string]*member{
		"only the call is slow": {}, "it lags": {catchesUpAfter: 2 * time.Second},
		"it is partitioned": {catchesUpAfter: time.Hour}, "its disk hangs": {diskWorksAfter: time.Hour},
	}
	for seed := range uint64(200) {
		var mu sync.Mutex
		random := rand.New(rand.NewPCG(seed, 0))
		members[fmt.Sprint("it is overloaded, seed ", seed)] = &member{diskWorksAfter: time.Hour, queueing: func() time.Duration {
			mu.Lock()
			defer mu.Unlock()
			return time.Duration(random.ExpFloat64() * float64(time.Second))
		}}
	}
	for name, m := range members {
		withDetector(t, nil, func(t *testing.T, d *Detector) {
			call, _ := m.connect(d).send(t, rpc.Write, validToken)
			time.Sleep(time.Minute)
			if _, substitute := m.send(t, rpc.Write, validToken); call.Err() != nil || substitute != "" {
				t.Errorf("%s: the call has ended with %v, and the next has the token %q", name, context.Cause(call), substitute)
			}
		})
	}
}

func TestHeldTokenIsFoundWithFewFreeStreams(t *testing.T) {
	for _, free := range []int{2, 3, 10, 33} {
		withDetector(t, nil, func(t *testing.T, d *Detector) {
			m := (&member{streams: make(chan struct{}, free)}).connect(d)
			call, _ := m.send(t, rpc.Read, oldToken)
			if time.Sleep(10 * time.Second); context.Cause(call) != inflight.ErrTokenRejected {
				t.Errorf("with %d free streams, the call has ended with %v", free, context.Cause(call))
			}
			later, _ := m.send(t, rpc.Read, "other.4000")
			if time.Sleep(2 * time.Second); context.Cause(later) != inflight.ErrTokenRejected {
				t.Errorf("with %d free streams, a later call has ended with %v", free, context.Cause(later))
			}
		})
	}
}

func TestKnownLimitOfStreamsCostsNoTimeout(t *testing.T) {
	for _, free := range []int{2, streamsOfSeries - 1, streamsOfSeries} {
		withDetector(t, nil, func(t *testing.T, d *Detector) {
			call, _ := (&member{streams: make(chan struct{}, free), statesLimit: true}).connect(d).send(t, rpc.Read, oldToken)
			if time.Sleep(2 * time.Second); context.Cause(call) != inflight.ErrTokenRejected {
				t.Errorf("with %d free streams, the call has ended with %v", free, context.Cause(call))
			}
		})
	}
}

func TestFreeStreamsSaveRoundTrips(t *testing.T) {
	const rtt = 600 * time.Millisecond
	for free, trips := range map[int]time.Duration{2: 44, 8: 8, 12: 5, 30: 4} {
		withDetector(t, nil, func(t *testing.T, d *Detector) {
			m := (&member{queueing: func() time.Duration { return rtt }, streams: make(chan struct{}, free), statesLimit: true}).connect(d)
			old, _ := token.ParseSimple(oldToken)
			if found := m.conn.probeInRounds(old); found != held || time.Since(m.began) > trips*rtt {
				t.Errorf("with %d free streams, the finding is %v after %v, want a held token within %v", free, found, time.Since(m.began), trips*rtt)
			}
		})
	}
}

func TestRoundsOfProbesRejectNoValidTokenAtAnOverloadedMember(t *testing.T) {
	for seed := range uint64(200) {
		var mu sync.Mutex
		random := rand.New(rand.NewPCG(seed, 0))
		queueing := func() time.Duration {
			mu.Lock()
			defer mu.Unlock()
			return time.Duration(random.ExpFloat64() * float64(time.Second))
		}
		withDetector(t, nil, func(t *testing.T, d *Detector) {
			m := (&member{queueing: queueing, streams: make(chan struct{}, 2+seed%streamsOfSeries), statesLimit: true}).connect(d)
			if found := m.conn.probeInRounds(token.Simple{Value: validToken, Index: committed}); found == held {
				t.Errorf("seed %d: the token is taken for a held one", seed)
			}
		})
	}
}

func TestHowAHeldCallEnds(t *testing.T) {
	for name, c := range map[string]struct {
		kind   rpc.Kind
		own    *token.Own
		outage time.Duration
		want   error
	}{
		"a read":                             {kind: rpc.Read, want: inflight.ErrTokenRejected},
		"a read from before the quorum":      {kind: rpc.Read, outage: 20 * time.Second, want: inflight.ErrTokenRejected},
		"a write":                            {kind: rpc.Write, want: inflight.ErrTokenRejected},
		"a write that may precede a restore": {kind: rpc.Write, outage: 2 * time.Second, want: errHeld},
		"a write of the library":             {kind: rpc.Write, own: &token.Own{}, want: errHeld},
		"a watch":                            {kind: rpc.Watch, want: errHeld},
		"a login":                            {kind: rpc.Login},
	} {
		withDetector(t, c.own, func(t *testing.T, d *Detector) {
			if c.own != nil {
				c.own.OnLogin(oldToken, true)
			}
			call, _ := (&member{catchesUpAfter: c.outage}).connect(d).send(t, c.kind, oldToken)
			if time.Sleep(c.outage + time.Second); context.Cause(call) != c.want {
				t.Errorf("%s has ended with %v, want %v", name, context.Cause(call), c.want)
			}
		})
	}
}

func TestFindingAppliesOnlyWhereItWasMade(t *testing.T) {
	withDetector(t, nil, func(t *testing.T, d *Detector) {
		restored, other, silent := new(member).connect(d), new(member).connect(d), (&member{catchesUpAfter: time.Hour}).connect(d)
		earlierWrite, _ := silent.send(t, rpc.Write, oldToken)
		restored.send(t, rpc.Read, oldToken)
		time.Sleep(time.Minute)
		for m, want := range map[*member]string{restored: voidToken, other: voidToken, silent: ""} {
			if _, got := m.send(t, rpc.Read, oldToken); got != want {
				t.Errorf("the token is replaced by %q, want %q", got, want)
			}
		}
		if _, got := restored.send(t, rpc.Read, "later.6000"); got != "" || earlierWrite.Err() != nil {
			t.Errorf("a later token is replaced by %q, and the write at another member has ended with %v", got, earlierWrite.Err())
		}
	})
}

func TestManyClientsShareTheProbes(t *testing.T) {
	withDetector(t, nil, func(t *testing.T, d *Detector) {
		m := new(member).connect(d)
		valid, _ := m.send(t, rpc.Read, validToken)
		var calls []*inflight.Call
		for i := range 1000 {
			call, _ := m.send(t, rpc.Read, fmt.Sprint("old.", 5000+i))
			calls = append(calls, call)
		}
		time.Sleep(2 * time.Second)
		waiting := slices.DeleteFunc(calls, func(c *inflight.Call) bool { return c.Err() != nil })
		if len(waiting) > 0 || valid.Err() != nil || m.reads.Load() > 200 {
			t.Errorf("%d calls still wait after %d reads, and the valid one has ended with %v", len(waiting), m.reads.Load(), valid.Err())
		}
	})
}

func TestTwoProbesClearABatchOfValidTokens(t *testing.T) {
	withDetector(t, nil, func(t *testing.T, d *Detector) {
		m := (&member{catchesUpAfter: time.Hour}).connect(d)
		for i := range committed - 1 {
			m.send(t, rpc.Read, fmt.Sprint("valid.", 1+i))
		}
		// The first calls that are overdue can form a batch of their own.
		if time.Sleep(time.Minute); m.reads.Load() > 4 {
			t.Errorf("the member got %d reads", m.reads.Load())
		}
	})
}

func TestCallThatIsAnsweredInTimeCausesNoProbe(t *testing.T) {
	withDetector(t, nil, func(t *testing.T, d *Detector) {
		m := new(member).connect(d)
		call, _ := m.send(t, rpc.Watch, validToken)
		time.Sleep(overdueAfter / 2)
		call.NoteResult(nil)
		if time.Sleep(time.Minute); m.reads.Load() > 0 {
			t.Errorf("the member got %d reads", m.reads.Load())
		}
	})
}

func TestStreamThatRacesWithALoginIsNotLeftWaiting(t *testing.T) {
	own := &token.Own{}
	withDetector(t, own, func(t *testing.T, d *Detector) {
		own.OnLogin(oldToken, true)
		own.OnLogin(validToken, true)
		call, _ := new(member).connect(d).send(t, rpc.Watch, "")
		if time.Sleep(time.Second); call.Err() == nil {
			t.Error("the stream still waits")
		}
	})
}

func TestDistantMemberTakesTwoRoundTrips(t *testing.T) {
	const rtt = 900 * time.Millisecond
	withDetector(t, nil, func(t *testing.T, d *Detector) {
		call, _ := (&member{queueing: func() time.Duration { return rtt }}).connect(d).send(t, rpc.Read, oldToken)
		if time.Sleep(time.Second + 2*rtt); call.Err() == nil {
			t.Error("the call still waits")
		}
	})
}

func TestUnrecognizedLoginCountsOnlyAfterARejection(t *testing.T) {
	own := &token.Own{}
	withDetector(t, own, func(t *testing.T, d *Detector) {
		m := new(member).connect(d)
		own.OnLogin(oldToken, true)
		m.send(t, rpc.Read, "")
		time.Sleep(time.Second)
		for _, want := range []string{voidToken, ""} {
			own.OnLogin(validToken, false)
			if _, got := m.send(t, rpc.Read, ""); got != want {
				t.Errorf("the token is replaced by %q, want %q", got, want)
			}
		}
	})
}
