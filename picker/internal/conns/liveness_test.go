package conns

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

// talkativeSocket has a byte for each read.
type talkativeSocket struct{ net.Conn }

func (talkativeSocket) Read([]byte) (int, error) { return 1, nil }

// livenessTest has an idle connection that has just received something.
type livenessTest struct {
	*testing.T
	liveness
	conn inflight.Conn
}

func withLiveness(t *testing.T, test func(*livenessTest)) {
	synctest.Test(t, func(t *testing.T) {
		l := &livenessTest{T: t}
		defer l.reset()
		_, _ = l.conn.Dialed(talkativeSocket{}).Read(nil)
		test(l)
	})
}

// stepAfter lets the time pass, does what the policy does, and reports whether a ping is due.
func (l *livenessTest) stepAfter(wait time.Duration, d pingReasons) bool {
	time.Sleep(wait)
	wake := new(schedule.New(time.Now()))
	l.observe(time.Now(), &l.conn, wake)
	return l.advance(time.Now(), &l.conn, d, wake)
}

func (l *livenessTest) answerPing() { l.cancelPing() }

func TestEachNewReasonCausesOnePing(t *testing.T) {
	for _, d := range []pingReasons{{ejected: true}, {outage: true}, {callsWait: true}, {someTimedOut: true}} {
		withLiveness(t, func(l *livenessTest) {
			if l.stepAfter(time.Second, pingReasons{}) || !l.stepAfter(time.Second, d) {
				l.Fatalf("%+v: want no ping before it, and one with it", d)
			}
			if l.answerPing(); l.stepAfter(time.Second, d) {
				l.Errorf("%+v: there is a second ping", d)
			}
		})
	}
}

func TestConnectionIsNotDeadAfterAShortOutage(t *testing.T) {
	withLiveness(t, func(l *livenessTest) {
		outage := pingReasons{outage: true}
		l.stepAfter(0, outage)
		if l.stepAfter(pingTimeout, outage); !l.timedOut || l.dead {
			l.Errorf("after the timeout, timedOut is %t and dead %t, want only the first", l.timedOut, l.dead)
		}
		if l.stepAfter(pingAfter, outage); !l.dead {
			l.Error("it is not dead after a long silence")
		}
	})
}

// TCP's backoff keeps it silent, and a new connection would work at once.
func TestSilentConnectionIsDeadThoughItsEjectedMemberHasReturned(t *testing.T) {
	withLiveness(t, func(l *livenessTest) {
		l.stepAfter(0, pingReasons{ejected: true})
		l.stepAfter(pingTimeout/2, pingReasons{})
		if l.stepAfter(pingTimeout/2, pingReasons{}); !l.dead {
			l.Error("it is not dead")
		}
	})
}

func TestAnswerSpeaksAgainstTheOthersOnlyIfTheyHaveHadAPingAndTheTime(t *testing.T) {
	for d, allArePinged := range map[pingReasons]bool{{outage: true}: true, {someTimedOut: true}: true, {ejected: true}: false} {
		withLiveness(t, func(l *livenessTest) {
			l.stepAfter(0, d)
			l.answerPing()
			l.stepAfter(0, d)
			if l.stepAfter(pingTimeout/2, d); !l.reachableSince.IsZero() {
				l.Errorf("%+v: the answer counts too early", d)
			}
			if l.stepAfter(pingTimeout/2, d); l.reachableSince.IsZero() == allArePinged {
				l.Errorf("%+v: the answer counts since %v, want it to count: %t", d, l.reachableSince, allArePinged)
			}
		})
	}
}

// answeringConn is its own subchannel and producer. It answers each call at once.
type answeringConn struct {
	balancer.SubConn
	grpc.ClientConnInterface
}

func (c *answeringConn) GetOrBuildProducer(balancer.ProducerBuilder) (balancer.Producer, func()) {
	return c, func() {}
}

func (*answeringConn) Invoke(context.Context, string, any, any, ...grpc.CallOption) error { return nil }

var readyState = balancer.State{ConnectivityState: connectivity.Ready, Picker: &readyPicker{&subConn{sub: &answeringConn{}}}}

func checkNow(e *Set, lost time.Time) {
	e.checkLiveness(time.Now(), &prober.Snapshot{Lost: lost}, new(schedule.New(time.Now())))
	e.background.Wait()
}

func TestOrdinaryElectionCausesNoPing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &slot{conn: &inflight.Conn{}, state: readyState}
		e, lost := &Set{slots: []*slot{s}, onChange: func() {}}, time.Now()
		time.Sleep(pingInOutageAfter - time.Millisecond)
		if checkNow(e, lost); s.liveness.ping != nil {
			t.Error("there is a ping in the election")
		}
		time.Sleep(time.Millisecond)
		if checkNow(e, lost); s.liveness.ping == nil {
			t.Error("there is none in the outage")
		}
	})
}

func TestBriefSilenceCountsOnlyInAnOutageInWhichAnotherConnectionAnswers(t *testing.T) {
	for _, tt := range []struct{ outage, otherAnswers, unresponsive bool }{{true, true, true}, {true, false, false}, {false, true, false}} {
		withLiveness(t, func(l *livenessTest) {
			var lost time.Time
			if tt.outage {
				lost = time.Now().Add(-pingInOutageAfter)
			}
			l.stepAfter(0, pingReasons{outage: true})
			silent, other := &slot{conn: &l.conn, liveness: l.liveness}, &slot{conn: &inflight.Conn{}}
			if tt.otherAnswers {
				other.liveness = liveness{reasons: l.reasons, respondedAt: time.Now()}
			}
			time.Sleep(pingTimeout)
			if checkNow(&Set{slots: []*slot{silent, other}}, lost); silent.liveness.unresponsive != tt.unresponsive {
				l.Errorf("%+v: unresponsive is %t", tt, silent.liveness.unresponsive)
			}
		})
	}
}

// When a member resumes, it may accept the new connection a moment before it answers on the old connection.
func TestNewConnectionDoesNotReplaceADeadOneAtOnce(t *testing.T) {
	e, old, now := &Set{}, &slot{replacement: &slot{state: readyState}}, time.Now()
	for _, at := range []time.Time{now, now.Add(replacementWait - time.Millisecond)} {
		if e.replace(at, old, new(schedule.New(at))) != old {
			t.Fatalf("it is replaced after %v", at.Sub(now))
		}
	}
}

// A frozen member answers on neither connection, and will answer the calls on the old one when it resumes.
func TestDeadConnectionStaysWhileTheNewOneDoesNotWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set := NewSet(&recordingChannel{}, balancer.BuildOptions{}, func() {})
		old := set.newSlot(prober.Endpoint{Address: "m1:2379"}, originGiven)
		replace := func() *slot {
			time.Sleep(replacementWait)
			return set.replace(time.Now(), old, new(schedule.New(time.Now())))
		}
		for range 10 {
			if replace() != old {
				t.Fatal("it is replaced by a connection that is not ready")
			}
		}
		next := old.replacement
		next.state = readyState
		if replace(); replace() != next {
			t.Error("it is not replaced by a connection that is ready")
		}
	})
}

// silentConn answers no call.
type silentConn struct{ answeringConn }

func (c *silentConn) GetOrBuildProducer(balancer.ProducerBuilder) (balancer.Producer, func()) {
	return c, func() {}
}

func (*silentConn) Invoke(ctx context.Context, _ string, _, _ any, _ ...grpc.CallOption) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestConnectionStallsOnlyIfItMissesAPingThatAnotherAnswers(t *testing.T) {
	silentState := balancer.State{ConnectivityState: connectivity.Ready, Picker: &readyPicker{&subConn{sub: &silentConn{}}}}
	for _, tt := range []struct {
		name           string
		own, other     balancer.State
		otherIsHealthy bool
		stalls         bool
	}{
		{"lost packets", silentState, readyState, true, true},
		{"a slow list", readyState, readyState, true, false},
		{"a stall of the whole network", silentState, silentState, true, false},
		{"only a partitioned member answers", silentState, readyState, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			own := &slot{conn: &inflight.Conn{}, state: tt.own, isHealthy: true}
			other := &slot{conn: &inflight.Conn{}, state: tt.other, isHealthy: tt.otherIsHealthy}
			set := &Set{slots: []*slot{own, other}, onChange: func() {}}
			for _, s := range set.slots {
				s.conn.Dialed(talkativeSocket{})
				defer s.liveness.reset()
			}
			// No single call waits for long, because each is given up after 100 ms.
			for range 19 {
				done := inflight.NewCall(t.Context(), rpc.Request{Kind: rpc.Read}).Track(own.conn, inflight.Placement{Started: time.Now()})
				time.Sleep(100 * time.Millisecond)
				set.checkLiveness(time.Now(), &prober.Snapshot{}, new(schedule.New(time.Now())))
				done(balancer.DoneInfo{Err: status.Error(codes.DeadlineExceeded, "too late")})
			}
			if l := own.liveness; l.stalled != tt.stalls || l.dead {
				t.Errorf("%s: stalled is %t and dead %t, want %t and false", tt.name, l.stalled, l.dead, tt.stalls)
			}
			if tt.own == readyState && other.liveness.ping != nil {
				t.Errorf("%s: the other connection is pinged too", tt.name)
			}
		})
	}
}
