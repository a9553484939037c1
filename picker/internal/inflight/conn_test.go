package inflight

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

func dialedConn(t *testing.T) (m *Conn, ours, members net.Conn) {
	m = &Conn{}
	ours, members = net.Pipe()
	t.Cleanup(func() { _ = members.Close() })
	return m, m.Dialed(ours), members
}

// A reset discards the write that one caller has given up, but it would fail the calls of all others.
func TestSocketIsNotResetUnderACallThatCannotBeRepeated(t *testing.T) {
	for name, tt := range map[string]struct {
		Kind   rpc.Kind
		resets bool
	}{
		"a write": {rpc.Write, false}, "a job": {rpc.Job, false}, "a download": {rpc.Download, false},
		"a read": {rpc.Read, true}, "a watch": {rpc.Watch, true}, "a check": {rpc.Check, true},
	} {
		m, _, _ := dialedConn(t)
		done := NewCall(t.Context(), rpc.Request{Kind: tt.Kind}).Track(m, Placement{Started: time.Now()})
		if got := m.Socket().Reset(); got != tt.resets {
			t.Errorf("under %s, Reset returns %t, want %t", name, got, tt.resets)
		}
		if done(balancer.DoneInfo{}); !m.Socket().Reset() {
			t.Errorf("the socket is not reset after %s has ended", name)
		}
	}
}

func TestConnectionIsOwedAnAnswerUntilAByteArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, ours, members := dialedConn(t)
		expect := func(when string, want bool) {
			t.Helper()
			if got := m.IsOwedAnAnswer(); got != want {
				t.Errorf("%s: it is owed an answer: %t, want %t", when, got, want)
			}
			time.Sleep(time.Second)
		}
		receive := func() {
			go func() { _, _ = members.Write([]byte{0}) }()
			_, _ = ours.Read(make([]byte, 1))
		}
		start := func() func(balancer.DoneInfo) {
			return NewCall(t.Context(), rpc.Request{Kind: rpc.Read}).Track(m, Placement{Started: time.Now()})
		}
		expect("before the first call", false)
		done := start()
		receive()
		expect("during a call", true)
		done(balancer.DoneInfo{})
		receive()
		expect("after its answer", false)
		start()(balancer.DoneInfo{})
		expect("after a call that was given up", true)
	})
}

func TestClosingEndsACallThatOutlastsTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _, _ := dialedConn(t)
		call := NewCall(t.Context(), rpc.Request{Kind: rpc.Write})
		call.Track(m, Placement{Started: time.Now()})
		m.CloseWithin(time.Second, net.ErrClosed)
		if m.lateness.timer.Stop() {
			t.Error("the timer for late calls still runs")
		}
		if time.Sleep(2 * time.Second); call.Err() == nil {
			t.Error("the call goes on")
		}
	})
}
